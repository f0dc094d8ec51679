//! Tests that an imported user takes little memory.

use std::ptr;
use std::sync::Arc;

use flotilla_model::{Account, Origin, Root, State, User};

use crate::world::name;

/// With the 16 bytes of its `Arc`, each row fills a size class of the allocator.
#[test]
fn rows_are_small() {
    let sizes = [size_of::<User>(), size_of::<Account>(), size_of::<Origin>(), size_of::<Root>()];
    assert!(sizes.into_iter().zip([304, 208, 96, 8]).all(|(size, most)| size <= most), "{sizes:?}");
}

#[test]
fn equal_values_are_stored_once_also_after_a_snapshot() {
    let mut world = super::world();
    world.import(&["ann", "bob"], Vec::new());
    for state in [&world.state, &State::from_snapshot(world.state.to_snapshot()).unwrap()] {
        let [ann, bob] = ["ann", "bob"].map(|text| state.user(&name(text)).unwrap());
        let accounts = [ann, bob].map(|user| state.account(user.account).unwrap());
        let origins = [ann, bob].map(|user| state.origin(&user.username).unwrap());
        assert!(Arc::ptr_eq(&ann.permissions, &bob.permissions));
        assert!(Arc::ptr_eq(&ann.filters, &bob.filters));
        assert!(Arc::ptr_eq(&ann.description, &bob.description));
        assert!(Arc::ptr_eq(&accounts[0].credited, &accounts[1].credited));
        assert!(ptr::eq(ann.home.storage.as_str(), bob.home.storage.as_str()));
        assert!(ptr::eq(bob.home.path(), accounts[1].root.path()));
        assert!(ptr::eq(bob.username.as_str(), origins[1].username.as_str()));
        assert!(ptr::eq(origins[0].source.as_str(), origins[1].source.as_str()));
    }
}
