//! The sessions that requests share, and each request's turn in one (protocol rules 24.2 and 24.3).

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_model::{LinkId, SecretDigest};
use flotilla_net::GatedSocket;
use flotilla_net::stream::{Meter, Route};
use flotilla_session::{AdmittedSession, Session};
use futures::future::BoxFuture;
use http::StatusCode;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::failure::{Failure, Outcome};

/// The time after which a session without requests ends.
const IDLE_TIME: Duration = Duration::from_secs(10);

/// What the requests of one session have in common.
#[derive(PartialEq, Eq, Hash)]
pub(crate) enum Key {
    Ticket(SecretDigest, IpAddr),
    Link(LinkId, IpAddr),
    /// The digest of a Basic credential, and the client's end of the socket.
    Socket(SecretDigest, SocketAddr),
}

/// The place of a key's session. Its lock lets only one request open it.
type Place = tokio::sync::Mutex<Weak<Shared>>;

#[derive(Default)]
pub(crate) struct Sessions(Mutex<HashMap<Key, Weak<Place>>>);

/// A session. It ends when it is retired and its last turn is over.
struct Shared {
    admitted: AdmittedSession,
    meter: Arc<Meter>,
    /// The number of requests without a whole response, and the end of the last one.
    activity: Mutex<(usize, Instant)>,
    sockets: Mutex<Vec<Weak<GatedSocket>>>,
    /// Cancelled when no further request may use the session.
    retired: CancellationToken,
    _place: Arc<Place>,
}

type Ending = Box<dyn FnOnce(bool) -> BoxFuture<'static, ()> + Send>;

/// One request's use of a session.
pub(crate) struct Turn {
    shared: Arc<Shared>,
    has_slot: AtomicBool,
    has_ended: AtomicBool,
    /// What must follow the response, before the turn gives up its slot.
    endings: Mutex<Vec<Ending>>,
    is_delivered: AtomicBool,
}

impl Sessions {
    /// Takes a turn in the key's session. `open` runs only if there is none. `ends` retires a new one.
    pub async fn enter(
        &self,
        key: Key,
        ends: &CancellationToken,
        open: impl Future<Output = Outcome<AdmittedSession>>,
    ) -> Outcome<Arc<Turn>> {
        let place = self.place_of(key);
        let busy = |_| Failure::new(StatusCode::SERVICE_UNAVAILABLE, "other requests wait for this session");
        let mut current = tokio::time::timeout(IDLE_TIME, place.lock()).await.map_err(busy)?;
        let shared = match current.upgrade().filter(|shared| shared.try_to_enter()) {
            Some(shared) => shared,
            None => Shared::start(open.await?, Arc::clone(&place), ends.child_token()),
        };
        *current = Arc::downgrade(&shared);
        let (has_slot, has_ended, endings, is_delivered) = Default::default();
        Ok(Arc::new(Turn { shared, has_slot, has_ended, endings, is_delivered }))
    }

    fn place_of(&self, key: Key) -> Arc<Place> {
        let mut places = self.0.lock();
        if places.len() == places.capacity() {
            places.retain(|_, place| place.strong_count() > 0);
        }
        let known = places.entry(key).or_default();
        let place = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&place);
        place
    }
}

impl Shared {
    /// Shares a new session, whose first request is running.
    fn start(admitted: AdmittedSession, _place: Arc<Place>, retired: CancellationToken) -> Arc<Shared> {
        let (meter, activity) = (Meter::new(Arc::clone(admitted.session())), Mutex::new((1, Instant::now())));
        let shared = Arc::new(Shared { admitted, meter, activity, sockets: Mutex::default(), retired, _place });
        let (connection, weak) = (shared.admitted.session().connection(), Arc::downgrade(&shared));
        let probed = Weak::clone(&weak);
        connection.set_give_way(Box::new(move || weak.upgrade().is_none_or(|it| it.gives_way())));
        connection.set_probe(Box::new(move || _ = probed.upgrade().inspect(|shared| shared.probe())));
        connection.note_received();
        tokio::spawn(Arc::clone(&shared).hold());
        shared
    }

    async fn hold(self: Arc<Self>) {
        let idle = async {
            while !self.retire_if_idle() {
                sleep(IDLE_TIME / 10).await;
            }
        };
        let session = self.admitted.session();
        tokio::select! {
            reason = session.connection().gate().closed() => session.finish(&reason.to_string()),
            () = self.retired.cancelled() => {}
            () = idle => {}
        }
    }

    fn try_to_enter(&self) -> bool {
        let mut activity = self.activity.lock();
        let is_open = !self.retired.is_cancelled() && self.admitted.session().connection().gate().is_open();
        activity.0 += usize::from(is_open);
        is_open
    }

    fn retire_if_idle(&self) -> bool {
        let activity = self.activity.lock();
        (activity.0 == 0 && activity.1.elapsed() >= IDLE_TIME).then(|| self.retired.cancel()).is_some()
    }

    /// Retires the session if no client waits for a response. The kernel knows of a close before the handler does.
    fn gives_way(&self) -> bool {
        let closed = self.sockets.lock().iter().filter_map(Weak::upgrade).filter(|it| it.has_client_closed()).count();
        let activity = self.activity.lock();
        (activity.0 <= closed).then(|| self.retired.cancel()).is_some()
    }

    fn probe(&self) {
        self.sockets.lock().iter().cloned().for_each(GatedSocket::probe);
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.admitted.session().finish("no further request came");
    }
}

impl Turn {
    pub fn session(&self) -> &Arc<Session> {
        self.shared.admitted.session()
    }

    /// Sends a socket's bytes through the session's gate and meter.
    pub fn bind(&self, socket: &GatedSocket, route: &Route) {
        let joined = socket.joining(Arc::clone(self.session().connection()));
        route.switch(&joined, Some(Arc::clone(&self.shared.meter)));
        joined.connection().note_received();
        let mut sockets = self.shared.sockets.lock();
        sockets.retain(|socket| socket.strong_count() > 0);
        sockets.push(Arc::downgrade(&joined));
    }

    /// Counts a transfer against the user's session limit. The login covers the first one.
    pub async fn take_slot(&self) -> Outcome<()> {
        if !self.has_slot.load(Ordering::Acquire) {
            self.session().open_channel().await.map_err(|why| Failure::new(StatusCode::TOO_MANY_REQUESTS, why))?;
            self.has_slot.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Runs `ending` when the turn is over, with whether the peer has acknowledged all that was written. The turn must
    /// have a slot.
    pub fn after_response<F>(&self, ending: impl FnOnce(bool) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.endings.lock().push(Box::new(move |is_delivered| Box::pin(ending(is_delivered))));
    }

    pub fn note_delivery(&self) {
        self.is_delivered.store(true, Ordering::Release);
    }

    /// Notes that the response is whole, though it may not have arrived. Another transfer then waits for this slot.
    pub fn end(&self) {
        if !self.has_ended.swap(true, Ordering::AcqRel) {
            let mut activity = self.shared.activity.lock();
            *activity = (activity.0 - 1, Instant::now());
            if self.has_slot.load(Ordering::Acquire) {
                self.session().end_channel();
            }
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.end();
        if !*self.has_slot.get_mut() {
            return;
        }

        let endings = std::mem::take(self.endings.get_mut());
        if endings.is_empty() {
            return self.session().close_channel();
        }

        let shared = Arc::clone(&self.shared);
        let is_delivered = *self.is_delivered.get_mut();
        tokio::spawn(async move {
            futures::future::join_all(endings.into_iter().map(|ending| ending(is_delivered))).await;
            shared.admitted.session().close_channel();
        });
    }
}
