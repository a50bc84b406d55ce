use super::*;
use crate::records::{
    charge::{SLOT_BYTES, size_class},
    wheel::DEADLINE_MAX,
};

#[test]
fn a_slot_is_charged_what_it_takes() {
    assert_eq!((size_of::<Slot>() + size_of::<Links>()) as u64, SLOT_BYTES);
    let taken = |one: usize| size_class((CHUNK_SLOTS * one) as u64);
    let chunk = taken(size_of::<Slot>()) + taken(size_of::<Links>());
    assert!(chunk < (CHUNK_SLOTS as u64) * (SLOT_BYTES + 1), "{chunk}");
}

#[test]
fn chunks_are_given_up_when_no_item_is_left() {
    let mut slots = Slab::new();
    slots.grow();
    slots.free = slots.chain(slots.free);
    slots.live = 1;
    assert!(slots.take_unused().is_empty());
    slots.live = 0;
    assert_eq!((slots.take_unused().len(), slots.chunks.len(), slots.free), (1, 0, NIL));
}

#[test]
fn links_and_times_keep_all_their_bits() {
    let mut slots = Slab::new();
    slots.grow();
    for value in [0, 1, 254, 65_535, SLOTS_MAX as u32 - 1, NIL] {
        slots.set_chain(3, value);
        slots.set_list_prev(3, value);
        slots.set_list_next(3, value ^ 1);
        slots.set_wheel_prev(3, value);
        slots.set_wheel_next(3, value ^ 2);
        assert_eq!((slots.chain(3), slots.list_prev(3), slots.list_next(3)), (value, value, value ^ 1));
        assert_eq!((slots.wheel_prev(3), slots.wheel_next(3)), (value, value ^ 2));
    }
    slots.set_rank(3, (1 << 48) - 1);
    let slot = slots.get_mut(3);
    slot.set_list(LISTS_MAX - 1);
    slot.set_mark(30);
    slot.set_accessed_at_ms(ACCESSED_MAX - 1);
    assert_eq!((slot.list(), slot.mark()), (LISTS_MAX - 1, 30));
    slot.set_generation(ORDINAL_MAX);
    assert_eq!((slot.generation(), slot.has_changed_pool()), (ORDINAL_MAX, false));
    slot.set_changed_pool();
    slot.set_generation(1);
    slot.set_list(2);
    assert_eq!((slot.generation(), slot.has_changed_pool(), slot.list(), slot.mark()), (1, true, 2, 30));
    slot.set_deadline_ms(DEADLINE_MAX);
    assert_eq!(
        (slot.accessed_at_ms(), slot.deadline_ms(), slots.rank(3)),
        (ACCESSED_MAX - 1, DEADLINE_MAX, (1 << 48) - 1)
    );
}
