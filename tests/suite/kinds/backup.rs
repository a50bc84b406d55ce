//! Every kind of item survives a backup and a restore.

use ringhold_harness::cluster::{Cluster, Options};

use super::stock::{Clients, Stock};
use crate::backup::Shell;

#[tokio::test]
async fn every_kind_is_restored_into_a_larger_cluster() {
    let (stock, shell) = (Stock::start(1).await, Shell::new());
    shell.run(&stock.clients.api, "backup all", 0).await;
    let target = Cluster::start_with(Options { nodes: 2, ..Options::default() }).await;
    shell.run(&target.api(), "restore all", 0).await;
    Clients::connect(&target, 0).await.check(&stock.items).await;
}
