//! Tests of hash cost limits, and of the verifier's cache and queue.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_auth::password::check_hash;
use flotilla_auth::*;

fn verifier(queue: usize) -> Verifier {
    Verifier::new(VerifierConfig { workers: 1, queue, ..VerifierConfig::default() })
}

#[test]
fn a_hash_verifies_its_password_and_no_other() {
    let hash = hash_password(b"secret").unwrap();
    assert!(hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{hash}");
    assert_ne!(hash, hash_password(b"secret").unwrap(), "salted");
    assert_eq!(verify_password(&hash, b"secret"), Ok(true));
    assert_eq!(verify_password(&hash, b"Secret"), Ok(false));
}

#[test]
fn empty_and_absurdly_long_passwords_are_not_hashed() {
    assert_eq!(hash_password(b""), Err(HashError::Empty));
    assert!(hash_password(&[b'x'; 1024]).is_ok());
    assert_eq!(hash_password(&[b'x'; 1025]), Err(HashError::TooLong));
}

#[test]
fn what_a_stored_hash_asks_for_is_bounded() {
    let good = hash_password(b"secret").unwrap();
    let tail = good.rsplitn(3, '$').take(2).collect::<Vec<_>>();
    let with = |head: &str| format!("{head}${}${}", tail[1], tail[0]);
    assert!(check_hash(&with("$argon2id$v=19$m=19456,t=2,p=1")).is_ok());
    for costly in ["m=1048576,t=2,p=1", "m=19456,t=135,p=1", "m=19456,t=2,p=17"] {
        assert!(
            matches!(check_hash(&with(&format!("$argon2id$v=19${costly}"))), Err(HashError::TooCostly(_))),
            "{costly}"
        );
    }
    assert_eq!(["", "plain"].map(check_hash), [Err(HashError::Unknown); 2]);
    for cut in ["$2b$12$abc", "$argon2i$v=19$m=19456,t=2,p=1$c2FsdHNhbHQ$aGFzaA", "$argon2id$v=19$m=8,t=1,p=1"] {
        assert!(matches!(check_hash(cut), Err(HashError::Damaged(_))), "{cut}");
    }
}

#[tokio::test]
async fn a_hash_is_upgraded_unless_that_could_lock_its_true_password_out() {
    let verifier = verifier(64);
    let upgrade = async |stored: &str, password: &str| {
        let owner = flotilla_model::command::PasswordOwner::User(name::username("demo").unwrap());
        verifier.upgrade(owner, stored, &password.into()).await.map(|upgrade| upgrade.now)
    };
    let new = upgrade(&bcrypt::hash("secret", 4).unwrap(), "secret").await.unwrap();
    assert_eq!(verify_password(&new, b"secret"), Ok(true));
    assert_eq!(upgrade(&new, "secret").await, None);
    let (long, typed) = (bcrypt::hash("x".repeat(80), 4).unwrap(), "x".repeat(72));
    assert_eq!((verify_password(&long, typed.as_bytes()), upgrade(&long, &typed).await), (Ok(true), None));

    // These are libc's hashes of "kestrel" and "kestrel over".
    let (short, long) = ("{CRYPT}ab7NuwOHHqjbg", "{CRYPT}Z9HeSqBq4TrGI");
    assert_eq!(verify_password(&upgrade(short, "kestrel").await.unwrap(), b"kestrel"), Ok(true));
    for typed in ["kestrel ", "kestrel over", "kestrel oevr"] {
        assert_eq!((verify_password(long, typed.as_bytes()), upgrade(long, typed).await), (Ok(true), None));
    }
    assert_eq!(verify_password(long, b"kestrel"), Ok(false));
    assert_eq!(verify_password(short, b"kestrel\0"), Ok(false));

    let of_empty_password = "{CRYPT}abmF1QH4PEr.E";
    assert_eq!(verify_password(of_empty_password, b"\x80"), Ok(false));
}

#[tokio::test]
async fn unknown_names_draw_the_hashes_of_known_ones_in_their_shares_and_open_none() {
    let (cheap, dear) = (bcrypt::hash("secret", 4).unwrap(), bcrypt::hash("secret", 6).unwrap());
    let hashes = [Some(cheap.clone()), Some(dear.clone()), None, Some(cheap.clone()), Some(cheap)];
    let state = flotilla_model::State::default();
    let (one_node, another) = (decoy::Decoys::default(), decoy::Decoys::default());
    let mut dear_names = 0;
    for number in 0..1000 {
        let drawn = one_node.pick(&state, &format!("nobody{number}"), hashes.iter());
        assert_eq!(drawn, another.pick(&state, &format!("Nobody{number}"), hashes.iter().rev()));
        dear_names += usize::from(*drawn.unwrap() == dear);
    }
    assert!((200..300).contains(&dear_names), "{dear_names}");
    assert_eq!(verifier(64).refuse(Some(&dear), &"secret".into()).await, Verdict::Wrong);
}

#[tokio::test]
async fn the_verifier_tells_right_from_wrong() {
    let verifier = verifier(64);
    let hash = hash_password(b"secret").unwrap();
    assert_eq!(verifier.verify("demo", 1, &hash, &"secret".into()).await, Verdict::Right);
    assert_eq!(verifier.verify("demo", 1, &hash, &"other".into()).await, Verdict::Wrong);
    assert_eq!(verifier.refuse(None, &"secret".into()).await, Verdict::Wrong);
    assert_eq!(verifier.verify("demo", 2, "damaged", &"secret".into()).await, Verdict::Wrong);
    assert_eq!(verifier.verify("demo", 1, &hash, &Secret::new(vec![b'x'; 5000])).await, Verdict::Wrong);
}

#[tokio::test]
async fn a_right_password_is_remembered_for_that_revision_of_that_user_only() {
    let verifier = verifier(64);
    let hash = hash_password(b"secret").unwrap();
    assert_eq!(verifier.verify("demo", 7, &hash, &"secret".into()).await, Verdict::Right);
    // The password is cached, so the stored hash is not read.
    assert_eq!(verifier.verify("demo", 7, "damaged", &"secret".into()).await, Verdict::Right);
    assert_eq!(verifier.verify("demo", 8, "damaged", &"secret".into()).await, Verdict::Wrong);
    assert_eq!(verifier.verify("dem", 7, "damaged", &"secret".into()).await, Verdict::Wrong);
    assert_eq!(verifier.verify("demo", 7, "damaged", &"Secret".into()).await, Verdict::Wrong);
    assert_eq!(verifier.refuse(None, &"secret".into()).await, Verdict::Wrong, "a user that may not log in");
}

#[tokio::test]
async fn logins_that_wait_behind_the_same_right_password_compute_no_hash() {
    let verifier = verifier(64);
    let (hash, right, wrong) = (hash_password(b"secret").unwrap(), "secret".into(), "other".into());
    // All are queued before the first finishes. The damaged hash would match none of them.
    let verdicts = tokio::join!(
        biased;
        verifier.verify("demo", 7, &hash, &right),
        verifier.verify("demo", 7, "damaged", &right),
        verifier.verify("demo", 7, &hash, &wrong),
        verifier.verify("other", 7, "damaged", &right),
    );
    assert_eq!(verdicts, (Verdict::Right, Verdict::Right, Verdict::Wrong, Verdict::Wrong));
}

#[tokio::test(start_paused = true)]
async fn what_is_remembered_is_forgotten_after_a_minute() {
    let verifier = verifier(64);
    let hash = hash_password(b"secret").unwrap();
    assert_eq!(verifier.verify("demo", 7, &hash, &"secret".into()).await, Verdict::Right);
    tokio::time::advance(Duration::from_secs(59)).await;
    assert_eq!(verifier.verify("demo", 7, "damaged", &"secret".into()).await, Verdict::Right);
    tokio::time::advance(Duration::from_secs(2)).await;
    assert_eq!(verifier.verify("demo", 7, "damaged", &"secret".into()).await, Verdict::Wrong);
}

#[tokio::test]
async fn more_logins_than_the_queue_holds_are_told_to_try_later() {
    let verifier = Arc::new(verifier(2));
    let hash = hash_password(b"secret").unwrap();
    let wrong: Secret = "wrong".into();
    let all = (0..10).map(|_| verifier.verify("demo", 1, &hash, &wrong));
    let verdicts = futures_join(all).await;
    let busy = verdicts.iter().filter(|verdict| **verdict == Verdict::Busy).count();
    assert_eq!(busy, 7, "one at work, two in the queue");
    assert_eq!(verifier.verify("demo", 1, &hash, &wrong).await, Verdict::Wrong, "places are given back");
}

async fn futures_join<F: Future<Output = Verdict>>(all: impl Iterator<Item = F>) -> Vec<Verdict> {
    let mut pending: Vec<_> = all.map(Box::pin).collect();
    let mut done = Vec::new();
    std::future::poll_fn(|context| {
        pending.retain_mut(|one| match one.as_mut().poll(context) {
            std::task::Poll::Ready(verdict) => {
                done.push(verdict);
                false
            }
            std::task::Poll::Pending => true,
        });
        if pending.is_empty() { std::task::Poll::Ready(()) } else { std::task::Poll::Pending }
    })
    .await;
    done
}

#[tokio::test]
async fn an_unknown_user_costs_about_what_a_wrong_password_costs() {
    let verifier = verifier(64);
    let hash = hash_password(b"secret").unwrap();
    // A busy machine only adds time, so the fastest attempts show the work best.
    let (mut known, mut unknown) = (Duration::MAX, Duration::MAX);
    for _ in 0..8 {
        let begun = Instant::now();
        verifier.verify("demo", 1, &hash, &"wrong".into()).await;
        known = known.min(begun.elapsed());
        let begun = Instant::now();
        verifier.refuse(None, &"wrong".into()).await;
        unknown = unknown.min(begun.elapsed());
    }
    let ratio = known.as_secs_f64() / unknown.as_secs_f64();
    assert!(
        (0.3..3.0).contains(&ratio),
        "{known:?} and {unknown:?}: the same work, on a machine that does other things too"
    );
}

#[test]
fn a_secret_is_not_printed() {
    assert_eq!(format!("{:?}", Secret::from("hunter2")), "Secret");
}
