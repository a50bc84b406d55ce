//! Migration from Redis at full size. `tests/suite/migrate` runs the same steps with fewer keys.

use ringhold_harness::migration::migrate_back_up_and_restore;

#[tokio::test]
#[ignore = "needs redis-server and a few minutes: cargo test-slow --test process -- --ignored migration"]
async fn a_million_mixed_keys_survive_migrate_backup_and_restore() {
    migrate_back_up_and_restore(1_000_000).await;
}
