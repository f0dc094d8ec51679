//! Tests the reasons that operators see for refused logins. Clients get the same reply for all of them.

use flotilla_auth::PublicKey;
use flotilla_cluster::Cluster;
use flotilla_cluster::login_monitor::{LoginQuery, LoginReport, RefusedLogin};
use flotilla_model::{Filters, Status};
use flotilla_session::*;

use crate::house::*;
use crate::logins::{KEY, OTHER_KEY};

async fn refused(house: &House) -> Vec<RefusedLogin> {
    let told = house.cluster.query_logins(house.cluster.node(), LoginQuery::Refused, std::time::Duration::ZERO).await;
    match told {
        Some(LoginReport::Refused(rows)) => rows,
        other => panic!("refused logins: {other:?}"),
    }
}

#[tokio::test]
async fn each_refusal_says_which_it_was() {
    let house = House::build().await;
    house.create("demo", |_| {});
    house.create("off", |user| user.status = Status::Disabled);
    house.create("old", |user| user.expiration_date = 1_600_000_000_000);
    house
        .create("far", |user| user.filters = Filters { allowed_ip: vec!["192.0.2.0/24".into()], ..Filters::default() });
    house.create("keyed", |user| user.filters.denied_login_methods = vec!["password".into()]);
    house.create("ftp", |user| user.filters.denied_protocols = vec!["SSH".into()]);
    house.create("bare", |user| user.password_hash = None);
    house.create("busy", |user| user.max_sessions = 1);
    let _first = house.session("busy").await;
    let expected = [
        ("off", PASSWORD, "disabled", "user is disabled"),
        ("old", PASSWORD, "expired", "user expired on 2020-09-13 12:26:40 UTC"),
        ("far", PASSWORD, "address", "user may not come from 127.0.0.1"),
        ("keyed", PASSWORD, "method", "user may not use password"),
        ("ftp", PASSWORD, "protocol", "user may not use SSH"),
        ("nobody", PASSWORD, "unknown_user", "user does not exist"),
        ("demo", "wrong", "wrong_credential", "credential is wrong"),
        ("bare", PASSWORD, "wrong_credential", "user has no password"),
        ("busy", PASSWORD, "session_limit", "busy has 1 of 1 sessions: on node1 from "),
    ];
    for (user, password, cause, reason) in expected {
        let connection = house.connection();
        connection.set_client_version("SSH-2.0-Old_1.2".into());
        let outcome = house.login_on(&connection, user, password).await;
        assert_eq!(matches!(outcome, AuthOutcome::Rejected), cause != "session_limit", "{user}: {}", told(&outcome));
        let rows = refused(&house).await;
        let row = rows.iter().find(|row| row.username == user).expect("it is remembered");
        assert_eq!((row.cause.as_str(), row.method.as_str(), row.times), (cause, "password", 1), "{user}");
        assert!(row.reason.starts_with(reason), "{user}: {}", row.reason);
        assert_eq!((row.client.as_str(), row.address.to_string().as_str()), ("SSH-2.0-Old_1.2", "127.0.0.1"));
    }
    assert_eq!(refused(&house).await.len(), expected.len());
}

#[tokio::test]
async fn a_key_that_is_merely_offered_is_no_failed_login_and_leaving_after_nothing_else_is_one() {
    let house = House::build().await;
    house.create("demo", |user| user.public_keys = vec![KEY.into()]);
    house.create("off", |user| user.status = Status::Disabled);
    let [key, other] = [KEY, OTHER_KEY].map(|line| PublicKey::parse_line(line).unwrap());
    let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(30);
    let offer = async |connection: &_, user: &str, key: &PublicKey| {
        house.core.authenticate(connection, user, Credential::PublicKeyOffer(key.clone()), deadline).await
    };

    let connection = house.connection();
    for _ in 0..3 {
        assert!(matches!(offer(&connection, "demo", &other).await, AuthOutcome::Rejected));
    }
    assert!(refused(&house).await.is_empty());
    let admitted = house.login_on(&connection, "demo", PASSWORD).await;
    assert!(matches!(admitted, AuthOutcome::Accepted(_)), "{}", told(&admitted));
    house.core.left_without_login(&connection);
    assert!(refused(&house).await.is_empty(), "the client got in by other means");

    let connection = house.connection();
    house.core.begin_login(&connection, "demo");
    house.core.left_without_login(&connection);
    let rows = refused(&house).await;
    assert_eq!((rows.len(), rows[0].cause.as_str()), (1, "nothing_tried"), "as from a job whose key file is missing");

    let offered =
        "none of the 2 keys that the client offered is the user's: SHA256:ROgaVMXGymxuDZx0+/8b3J4WSIBpb/0h3yzLupzouYg";
    let left = [
        ("demo", &other, "no_key_taken", offered),
        ("demo", &key, "no_key_taken", "the client offered a key of the user's and gave no valid signature by it"),
        ("off", &key, "disabled", "user is disabled by an admin"),
        ("nobody", &key, "unknown_user", "user does not exist"),
    ];
    for (user, last, cause, reason) in left {
        let connection = house.connection();
        house.core.begin_login(&connection, user);
        offer(&connection, user, &other).await;
        offer(&connection, user, last).await;
        house.core.left_without_login(&connection);
        house.core.left_without_login(&connection);
        let rows = refused(&house).await;
        let row = rows.iter().find(|row| (row.username.as_str(), row.cause.as_str()) == (user, cause)).unwrap();
        let told = (row.username.as_str(), row.method.as_str(), row.cause.as_str(), row.reason.as_str());
        assert_eq!(told, (user, "publickey", cause, reason));
        assert_eq!(row.times, if last == &key && user == "demo" { 2 } else { 1 }, "once for each connection");
    }
}

#[tokio::test]
async fn a_further_channel_beyond_the_limit_is_told_of() {
    let house = House::build().await;
    house.create("demo", |user| user.max_sessions = 1);
    let admitted = house.session("demo").await;
    admitted.session().open_channel().await.unwrap();
    admitted.session().open_channel().await.unwrap_err();
    let row = refused(&house).await.remove(0);
    assert_eq!((row.username.as_str(), row.cause.as_str()), ("demo", "session_limit"));
    assert!(row.reason.starts_with("a further channel of a connection: demo has 1 of 1 sessions"), "{}", row.reason);
}

#[tokio::test]
async fn each_protocol_has_its_own_row_whatever_the_client_calls_itself() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let address = ([127, 0, 0, 1], 21).into();
    for (protocol, name) in [(Protocol::Ftp, None), (Protocol::Ftp, Some("SSH-2.0-x")), (Protocol::Ssh, Some("FTP"))] {
        let connection = Connection::with_protocol(address, address, protocol);
        name.into_iter().for_each(|name| connection.set_client_version(name.into()));
        assert!(matches!(house.login_on(&connection, "demo", "wrong").await, AuthOutcome::Rejected));
    }
    let rows = Vec::from_iter(refused(&house).await.iter().map(|row| (row.protocol(), row.times)));
    assert_eq!(rows, [("SFTP", 1), ("FTP", 2)]);
}
