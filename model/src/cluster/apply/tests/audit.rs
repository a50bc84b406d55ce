//! Tests of which entries the audit log keeps when it is full.

use crate::{
    cluster::{Caller, Command, audit::AUDIT_CHANGES_MAX, world::World},
    config::Backend,
    ids::FeatureLevel,
};

/// Returns every command that a credential without the `admin` scope can put into the audit log.
fn commands_of_tenants(world: &World) -> [Command; 2] {
    let namespace = world.default_namespace();
    [
        Command::Clear { namespace, backend: Backend::Memory },
        Command::SetNotifications { namespace, flags: "Eg".parse().unwrap() },
    ]
}

/// Returns the administrator's actions that remain after a tenant has flooded the audit log, newest first.
fn actions_left_after_flood(level: FeatureLevel) -> Vec<String> {
    let by = |who: &str| Caller { who: who.into(), ..Caller::default() };
    let mut world = World::replicated(3, 2);
    world.state.level = level;
    let commands = commands_of_tenants(&world);
    for command in [Command::CancelMoves].iter().chain(&commands) {
        world.apply(command.clone().audited(by("admin"))).unwrap();
    }
    for command in commands.iter().cycle().take(2 * AUDIT_CHANGES_MAX) {
        world.apply(command.clone().audited(by("tenant"))).unwrap();
    }
    let entries = world.state.audit.page(u64::MAX, usize::MAX);
    assert_eq!(entries[0].index, world.state.applied, "the newest entry is always kept");
    entries.iter().filter(|entry| entry.caller.who == "admin").map(|entry| entry.action.clone()).collect()
}

#[test]
fn a_tenant_pushes_only_its_own_entries_out_of_the_audit_log() {
    assert_eq!(actions_left_after_flood(FeatureLevel(4)), ["notifications.set", "namespace.clear", "moves.cancel"]);
}

#[test]
fn below_level_four_the_audit_log_drops_the_same_entries_as_older_nodes() {
    assert_eq!(actions_left_after_flood(FeatureLevel(3)), [""; 0]);
}
