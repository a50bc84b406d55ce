//! The arguments of `encryption-keys`.

use clap::Args;

/// `encryption-keys`.
#[derive(Args, Clone, Debug)]
pub(crate) struct EncryptionKeysArgs {
    /// Instead of the counts, print the namespace, backend and key of each item that needs an old or a missing key
    #[arg(long)]
    pub(crate) list: bool,
}
