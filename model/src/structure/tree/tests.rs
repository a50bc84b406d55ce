use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

type Model = BTreeMap<([u8; ORDER_BYTES], Vec<u8>), Vec<u8>>;

fn entry<'a>(((order, name), value): (&'a ([u8; ORDER_BYTES], Vec<u8>), &'a Vec<u8>)) -> Entry<'a> {
    Entry { order, member: Member { name, value } }
}

fn check(tree: &Tree, model: &Model) {
    assert_eq!(tree.len(), model.len() as u64);
    assert!(tree.from(0).eq(model.iter().map(entry)));
    tree.0.iter().for_each(|root| check_summaries(root));
    for at in [1, model.len() / 2, model.len().saturating_sub(1), model.len()] {
        assert!(tree.from(at as u64).eq(model.iter().skip(at).map(entry)), "from {at}");
    }
}

/// Asserts that nodes which were updated in place have the same counts and keys as freshly built ones.
fn check_summaries(node: &Node) {
    let new = Node::new(node.entries.clone(), node.children.clone());
    assert_eq!((node.members, node.bytes), (new.members, new.bytes));
    for (entry, child) in node.entries().zip(&node.children) {
        assert_eq!(entry.key(), child.first());
        check_summaries(child);
    }
}

fn height(tree: &Tree) -> usize {
    let (mut height, mut next) = (0, tree.0.as_ref());
    while let Some(node) = next {
        (height, next) = (height + 1, node.children.first());
    }
    height
}

proptest! {
    #[test]
    fn a_tree_is_a_map_that_knows_positions_and_stays_as_it_was(
        changes in prop::collection::vec((0..3u64, 0..300u16, prop::option::weighted(0.7, 0..9usize)), 1..600),
        lengths in prop::array::uniform9(prop_oneof![8 => 0..40usize, 1 => 500..3_000usize]),
    ) {
        let (mut tree, mut model) = (Tree::default(), Model::new());
        let mut former = Vec::new();
        for (at, (order, name, length)) in changes.iter().enumerate() {
            let name = name.to_string().repeat(1 + usize::from(name % 4)).into_bytes();
            let (key, own) = ((*order, &name[..]), (order.to_be_bytes(), name.clone()));
            match length {
                Some(length) => {
                    let value = vec![at as u8; lengths[*length]];
                    tree.put(Entry { order: &own.0, member: Member { name: &name, value: &value } });
                    model.insert(own.clone(), value);
                }
                None => {
                    tree.remove(key);
                    model.remove(&own);
                }
            }
            prop_assert_eq!(tree.get(key), model.get(&own).map(Vec::as_slice));
            prop_assert_eq!(tree.rank(key), model.range(..own).count() as u64);
            if at % 100 == 0 {
                former.push((tree.clone(), model.clone()));
            }
        }
        former.push((tree, model));
        former.iter().for_each(|(tree, model)| check(tree, model));
        let (tree, model) = former.pop().unwrap();
        let again = Tree::of(model.iter().map(entry));
        check(&again, &model);
        let least: usize = model.iter().map(|one| ORDER_BYTES + entry(one).member.bytes()).sum();
        for tree in [tree, again] {
            prop_assert!(tree.bytes() >= least as u64 && (model.is_empty() == (tree.bytes() == 0)));
        }
    }
}

#[test]
fn a_tree_stays_low_and_full_however_it_came_to_be() {
    let name = |at: u32| at.wrapping_mul(0x9e37_79b9).to_be_bytes();
    let mut tree = Tree::default();
    let put = |tree: &mut Tree, at| {
        tree.put(Entry { order: &[0; ORDER_BYTES], member: Member { name: &name(at), value: &[] } })
    };
    (0..50_000).for_each(|at| put(&mut tree, at));
    tree.0.iter().for_each(|root| check_summaries(root));
    let (high, bytes) = (height(&tree), tree.bytes());
    assert!(high <= 5 && bytes < 50_000 * 28, "{high} levels, {bytes} bytes");
    (0..49_900).for_each(|at| tree.remove((0, &name(at))));
    assert!(height(&tree) <= 2 && tree.bytes() < 100 * 60, "{} levels, {} bytes", height(&tree), tree.bytes());
    (49_900..50_000).for_each(|at| tree.remove((0, &name(at))));
    assert_eq!((tree.len(), tree.bytes()), (0, 0));
}
