//! Runs every parser of external input on a corpus and on mutations of it.

mod frames;
mod replay;
mod targets;

#[test]
#[ignore = "large: cargo test-large"]
fn no_bytes_break_what_reads_them() {
    for (name, target) in targets::TARGETS {
        replay::replay(name, *target);
    }
}
