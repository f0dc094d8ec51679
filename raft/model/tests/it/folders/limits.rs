//! Tests which limit holds in a folder, and who must confirm a lower one (protocol rules 17.2 and 17.3).

use super::*;

fn limit(world: &World, user: &str, account: AccountId) -> Option<i64> {
    world.state.limits_in(world.state.user(&name(user)).unwrap(), account).map(|limits| limits.bytes)
}

fn named_nodes(reply: Reply) -> Vec<u64> {
    match reply.unwrap() {
        CommandOutput::Revoked { nodes, .. } => nodes.iter().map(|node| node.0).collect(),
        _ => Vec::new(),
    }
}

#[test]
fn a_back_office_is_held_to_the_quota_of_the_partner_whose_home_it_mounts() {
    let mut world = World::current(2);
    create(&mut world, "acme", "acme", 0).unwrap();
    put_folder(&mut world, "out", "acme/out", 0).unwrap();
    set_quota(&mut world, "acme", 20).unwrap();
    let (account, office) = (account_at(&world, "acme"), guest(&mut world, 2, "office", "out"));
    enter(&mut world, office, account).unwrap();
    assert_eq!(named_nodes(set_quota(&mut world, "acme", 10)), [2]);
    put_folder(&mut world, "out", "acme/out", 1_000).unwrap();
    assert_eq!(grant(&mut world, office, account, 10), Ok(true));
    assert_eq!(grant(&mut world, office, account, 1), Ok(false));
}

#[test]
fn the_lower_limit_holds_for_a_user_who_reaches_an_account_by_home_and_by_mount() {
    for (of_home, of_folder, named) in [(10, 5, vec![1]), (5, 10, vec![])] {
        let mut world = World::current(1);
        create(&mut world, "ann", "ann", of_home).unwrap();
        put_folder(&mut world, "in", "ann/in", of_folder).unwrap();
        let (account, session) = (account_at(&world, "ann"), world.open(1, "ann").unwrap());
        assert_eq!(limit(&world, "ann", account), Some(of_home as i64));
        assert_eq!(named_nodes(mount(&mut world, "ann", &["in"])), named);
        assert_eq!(grant(&mut world, session, account, 5), Ok(true));
        enter(&mut world, session, account).unwrap();
        assert_eq!(grant(&mut world, session, account, 1), Ok(false));
    }
}

#[test]
fn an_inner_folder_is_held_to_the_outer_one_but_not_the_other_way() {
    let (mut world, account, _) = shared();
    put_folder(&mut world, "inner", "shared/in", 0).unwrap();
    guest(&mut world, 2, "bob", "inner");
    assert_eq!(limit(&world, "bob", account), Some(10));
    put_folder(&mut world, "inner", "shared/in", 3).unwrap();
    assert_eq!([limit(&world, "ann", account), limit(&world, "bob", account)], [Some(10), Some(3)]);
}

#[test]
fn a_lowered_quota_recalls_and_names_the_visiting_nodes_also_when_it_is_repeated() {
    let (mut world, account, ann) = shared();
    guest(&mut world, 2, "bob", "shared");
    enter(&mut world, ann, account).unwrap();
    assert!(named_nodes(put_folder(&mut world, "shared", "shared", 20)).is_empty());
    assert_eq!(grant(&mut world, ann, account, 15), Ok(true));
    assert_eq!(named_nodes(put_folder(&mut world, "shared", "shared", 5)), [1]);
    assert_eq!(world.state.account(account).unwrap().recall, world.index);
    assert_eq!(named_nodes(put_folder(&mut world, "shared", "shared", 5)), [1]);
}

#[test]
fn the_grants_of_a_deleted_guest_stay_charged_and_it_gets_no_more() {
    let (mut world, account, ann) = shared();
    let bob = guest(&mut world, 2, "bob", "shared");
    enter(&mut world, ann, account).and(enter(&mut world, bob, account)).unwrap();
    assert_eq!(grant(&mut world, ann, account, 6), Ok(true));
    delete_user(&mut world, "ann");
    assert_eq!(grant(&mut world, ann, account, 1), Err(Refusal::Account(AccountRefusal::UserGone)));
    assert_eq!(grant(&mut world, bob, account, 6), Ok(false));
}
