//! Parses each incoming packet, and either answers it at once or schedules a job for it.

use std::sync::Arc;

use flotilla_session::{ChannelId, Client, FileError, Habit};
use flotilla_vfs::VfsError;

use super::{
    CloseReason, Engine, InlineSink,
    handles::Handle,
    inline::InlineContext,
    progress::{Progress, random_write_length},
    schedule::Payload,
    shared::{DeferredEffects, State},
    work::{HandleWork, PathWork, Target, read_cached},
};
use crate::{
    codec::{
        ExtendedRequest, Frame, MAX_TRANSFER, MalformedPacket, Request,
        numbers::code,
        parse,
        reply::{self, DATA_HEADER},
    },
    status,
};

/// `PATH_MAX`. No storage accepts longer paths.
const MAX_PATH: usize = 4096;
/// The largest file offset, which is the maximum of `off_t`.
const MAX_OFFSET: u64 = i64::MAX as u64;

type DispatchResult = Result<(), CloseReason>;

impl Engine {
    pub(super) async fn dispatch(&mut self, mut bytes: &[u8], out: &mut dyn InlineSink) -> DispatchResult {
        let mut inline = InlineContext::new(out, self.shared.config.inline_bytes);
        loop {
            self.shared.check_outstanding()?;
            let frame = self.assembler.next(&mut bytes).map_err(|error| CloseReason::Protocol(error.to_string()))?;
            match frame {
                Some(frame) => self.packet(&frame, &mut inline).await?,
                None => return Ok(()),
            }
        }
    }

    async fn packet(&mut self, frame: &Frame<'_>, inline: &mut InlineContext<'_>) -> DispatchResult {
        match parse(frame.bytes()) {
            Ok(Request::Init { version }) => self.init(version, inline),
            Ok(request) => {
                self.identify_client(&request, frame)?;
                self.request(request, frame, inline).await
            }
            Err(malformed) => Err(self.refuse(malformed, inline)),
        }
    }

    /// Answers INIT with version 3. Newer clients fall back to it. As with OpenSSH, older clients also get 3, and
    /// disconnect if they cannot use it.
    fn init(&mut self, version: u32, inline: &mut InlineContext<'_>) -> DispatchResult {
        if self.version.is_some() || version == 0 {
            return Err(CloseReason::Protocol("unexpected INIT".to_owned()));
        }
        self.version = Some(version);
        inline.answer(&self.shared, reply::version());
        Ok(())
    }

    /// Looks the client up at its first request, which is part of the evidence behind sshd.
    fn identify_client(&self, request: &Request<'_>, frame: &Frame<'_>) -> DispatchResult {
        let version = self.version.ok_or_else(|| CloseReason::Protocol("request before INIT".to_owned()))?;
        let asks_for_limits = matches!(request, Request::Extended { request: ExtendedRequest::Limits, .. });

        self.shared.channel.get_or_init(|| match self.shared.config.banner.as_str() {
            "" => ChannelId::unique(Client::behind_sshd(version, frame.id(), asks_for_limits)),
            banner => ChannelId::unique(Client::of(banner, version)),
        });
        Ok(())
    }

    async fn request(
        &mut self,
        request: Request<'_>,
        frame: &Frame<'_>,
        inline: &mut InlineContext<'_>,
    ) -> DispatchResult {
        match request {
            Request::Read { id, handle, offset, length } => self.read(id, handle, offset, length, inline).await,
            Request::Write { id, handle, offset, data } => self.write(id, handle, offset, data, frame, inline).await,
            Request::Close { id, handle } => self.on_handle(id, handle, HandleWork::Close, inline).await,
            Request::HandleStat { id, handle } => self.on_handle(id, handle, HandleWork::Stat, inline).await,
            Request::HandleSetStat { id, handle, attributes } => {
                self.on_handle(id, handle, HandleWork::SetStat(attributes), inline).await
            }
            Request::ReadDir { id, handle } => self.on_handle(id, handle, HandleWork::ReadDir, inline).await,
            Request::Open { id, path, mut flags, attributes } => {
                flags.follows_reconnect = self.client().has(Habit::RetriesWrongly) && !self.has_got_real_path;
                let writes = flags.write || flags.append;
                let progress =
                    writes.then(|| Arc::new(Progress::new(self.client(), self.write_length, flags, attributes)));
                self.on_path(id, PathWork::Open { path: path.into(), flags, attributes, progress }, inline).await
            }
            Request::OpenDir { id, path } => {
                let large_replies = self.client().has(Habit::LargeListings);
                self.on_path(id, PathWork::OpenDir { path: path.into(), large_replies }, inline).await
            }
            Request::Stat { id, path } => self.on_path(id, PathWork::Stat { path: path.into() }, inline).await,
            Request::LinkStat { id, path } => self.on_path(id, PathWork::LinkStat { path: path.into() }, inline).await,
            Request::SetStat { id, path, attributes: wanted } => {
                self.on_path(id, PathWork::SetStat { path: path.into(), wanted }, inline).await
            }
            Request::Remove { id, path } => self.on_path(id, PathWork::Remove { path: path.into() }, inline).await,
            Request::MakeDir { id, path, attributes } => {
                self.on_path(id, PathWork::MakeDir { path: path.into(), attributes }, inline).await
            }
            Request::RemoveDir { id, path } => {
                self.on_path(id, PathWork::RemoveDir { path: path.into() }, inline).await
            }
            Request::RealPath { id, path } => {
                self.has_got_real_path = true;
                self.on_path(id, PathWork::RealPath { path: path.into() }, inline).await
            }
            Request::Rename { id, from, to } if self.shared.config.rename_replaces => {
                self.on_path(id, PathWork::PosixRename { from: from.into(), to: to.into() }, inline).await
            }
            Request::Rename { id, from, to } => {
                self.on_path(id, PathWork::Rename { from: from.into(), to: to.into() }, inline).await
            }
            Request::ReadLink { id, path } => self.on_path(id, PathWork::ReadLink { path: path.into() }, inline).await,
            Request::Symlink { id, target, link } => {
                let (target, link) = if self.client().has(Habit::LinkFirst) { (link, target) } else { (target, link) };
                self.on_path(id, PathWork::Symlink { target: target.into(), link: link.into() }, inline).await
            }
            Request::Extended { id, request } => self.extended(id, request, inline).await,
            Request::Init { .. } | Request::Unknown { .. } => self.unsupported(request, inline),
        }
    }

    async fn extended(
        &mut self,
        id: u32,
        request: ExtendedRequest<'_>,
        inline: &mut InlineContext<'_>,
    ) -> DispatchResult {
        let work = match request {
            ExtendedRequest::PosixRename { from, to } => PathWork::PosixRename { from: from.into(), to: to.into() },
            ExtendedRequest::HardLink { from, to } => PathWork::HardLink { from: from.into(), to: to.into() },
            ExtendedRequest::LinkSetStat { path, attributes } => {
                PathWork::LinkSetStat { path: path.into(), wanted: attributes }
            }
            ExtendedRequest::Space { path } => PathWork::Space { path: path.into() },
            ExtendedRequest::SpaceAvailable { path } => PathWork::SpaceAvailable { path: path.into() },
            ExtendedRequest::ExpandPath { path } => PathWork::Expand { path: path.into() },
            ExtendedRequest::Home { user } => PathWork::Expand { path: [b"~", user].concat() },
            ExtendedRequest::Names { users, groups } => PathWork::Names { users: users.into(), groups: groups.into() },
            ExtendedRequest::CheckName { path, check } => PathWork::Check { path: path.into(), check },
            ExtendedRequest::CheckHandle { handle, check } => {
                return self.on_handle(id, handle, HandleWork::Check(check), inline).await;
            }
            ExtendedRequest::HandleSpace { handle } => {
                return self.on_handle(id, handle, HandleWork::Space, inline).await;
            }
            ExtendedRequest::Sync { handle } => return self.on_handle(id, handle, HandleWork::Sync, inline).await,
            ExtendedRequest::Copy { from, offset, length, to, at } => {
                let source = find(&self.shared.lock(), from, &HandleWork::Read { offset, length: 0 });
                return match source.map(|found| HandleWork::Copy { from: found.target, offset, length, at }) {
                    Ok(copy) => self.on_handle(id, to, copy, inline).await,
                    Err(failure) => self.fail(id, failure, inline),
                };
            }
            ExtendedRequest::Limits => {
                let write_length = *self.write_length.get_or_insert_with(random_write_length);
                inline.answer(&self.shared, reply::limits(id, write_length, self.shared.config.open_handles));
                return Ok(());
            }
            ExtendedRequest::Unknown { .. } => {
                return self.fail(id, FileError::Unsupported("unknown extension"), inline);
            }
        };
        self.on_path(id, work, inline).await
    }

    fn unsupported(&self, request: Request<'_>, inline: &mut InlineContext<'_>) -> DispatchResult {
        match request {
            Request::Unknown { id, .. } => self.fail(id, FileError::Unsupported("unknown request"), inline),
            _ => Ok(()),
        }
    }

    async fn read(
        &self,
        id: u32,
        wire: &[u8],
        offset: u64,
        length: u32,
        inline: &mut InlineContext<'_>,
    ) -> DispatchResult {
        let length = (length as usize).min(MAX_TRANSFER);
        let work = HandleWork::Read { offset, length };
        let found = find(&self.shared.lock(), wire, &work);
        let (target, is_idle) = match found {
            Ok(found) => (found.target, found.is_idle),
            Err(failure) => return self.fail(id, failure, inline),
        };
        let at_once = match target {
            // OpenSSH calls this "weird, but not strictly disallowed". Reply with empty data, and not with EOF.
            Target::File { .. } if length == 0 => Some(Ok(reply::data(id, &[]))),
            Target::File { .. } if offset > MAX_OFFSET - length as u64 => Some(Ok(reply::end_of_file(id))),
            Target::File { file, .. } if is_idle && inline.has_room(DATA_HEADER + length) => {
                read_cached(id, file.as_ref(), offset, length)
            }
            _ => None,
        };
        match at_once {
            Some(Ok(bytes)) => {
                inline.answer(&self.shared, bytes);
                Ok(())
            }
            Some(Err(failure)) => self.fail(id, failure, inline),
            None => self.on_handle(id, wire, work, inline).await,
        }
    }

    async fn write(
        &self,
        id: u32,
        wire: &[u8],
        offset: u64,
        data: &[u8],
        frame: &Frame<'_>,
        inline: &mut InlineContext<'_>,
    ) -> DispatchResult {
        // The file itself must refuse an impossible offset, so that its CLOSE fails too.
        let payload = self.shared.payload(data.len()).await?;
        let work = HandleWork::Write { offset, data: frame.share(data) };
        self.push(id, wire, work, Some(payload), inline).await
    }

    async fn on_handle(
        &self,
        id: u32,
        wire: &[u8],
        work: HandleWork,
        inline: &mut InlineContext<'_>,
    ) -> DispatchResult {
        self.push(id, wire, work, None, inline).await
    }

    async fn push(
        &self,
        id: u32,
        wire: &[u8],
        work: HandleWork,
        payload: Option<Payload>,
        inline: &mut InlineContext<'_>,
    ) -> DispatchResult {
        // A READ gets here only if it could not be served inline from the cache, so it runs as a task.
        let is_inline =
            !matches!(work, HandleWork::Read { .. }) && self.shared.may_run_inline(work.reply_bytes(), inline);
        let pushed = self.submit(is_inline, inline, |state, _| match find(state, wire, &work) {
            Ok(found) => {
                let sequence = state.reorder.push_request();
                state.schedule.push_handle(id, sequence, found.handle, work, payload);
                Ok(())
            }
            Err(failure) => {
                state.schedule.release(payload);
                Err(failure)
            }
        });
        pushed.await.or_else(|failure| self.fail(id, failure, inline))
    }

    async fn on_path(&self, id: u32, work: PathWork, inline: &mut InlineContext<'_>) -> DispatchResult {
        let (one, two) = work.paths();
        let two = two.unwrap_or_default();
        if one.len().max(two.len()) > MAX_PATH {
            return self.fail(id, FileError::Storage(VfsError::NameTooLong), inline);
        }
        let payload = self.shared.payload(one.len() + two.len()).await?;
        let is_inline = self.shared.may_run_inline(work.reply_bytes(), inline);
        let push = |state: &mut State, _: &mut DeferredEffects| {
            let sequence = state.reorder.push_request();
            state.schedule.push_path(id, sequence, work, payload);
        };
        self.submit(is_inline, inline, push).await;
        Ok(())
    }

    /// Runs `change`, which queues a request, on the engine's state. If a job can then start, it runs on the caller's
    /// task when `is_inline` is set, and is spawned otherwise.
    async fn submit<T>(
        &self,
        is_inline: bool,
        inline: &mut InlineContext<'_>,
        change: impl FnOnce(&mut State, &mut DeferredEffects) -> T,
    ) -> T {
        if !is_inline {
            return self.shared.change(change);
        }
        let (result, started) = self.shared.change_to_run(change);
        if let Some(started) = started {
            self.shared.run_inline(started, inline).await;
        }
        result
    }

    fn fail(&self, id: u32, failure: FileError, inline: &mut InlineContext<'_>) -> DispatchResult {
        let bytes = status::answer(id, &failure).map_err(CloseReason::SessionOver)?;
        inline.answer(&self.shared, bytes);
        Ok(())
    }

    /// Returns the close reason for a malformed packet. It first sends BAD_MESSAGE, if the request id is readable and
    /// all earlier requests are answered.
    fn refuse(&self, malformed: MalformedPacket, inline: &mut InlineContext<'_>) -> CloseReason {
        if let Some(id) = malformed.id
            && self.shared.lock().is_idle()
        {
            inline.reply(reply::status(id, code::BAD_MESSAGE, malformed.reason));
        }
        CloseReason::Protocol(malformed.to_string())
    }
}

struct HandleLookup {
    handle: Handle,
    target: Target,
    /// Whether the session has no other queued request, running job or unsent reply.
    is_idle: bool,
}

fn find(state: &State, wire: &[u8], work: &HandleWork) -> Result<HandleLookup, FileError> {
    let handle = Handle::parse(wire);
    let (handle, target) = handle
        .and_then(|handle| Some((handle, state.schedule.target(handle)?)))
        .ok_or_else(|| FileError::Invalid("invalid handle".to_owned()))?;
    if !work.fits(target) {
        return Err(FileError::Invalid("wrong kind of handle for this request".to_owned()));
    }
    Ok(HandleLookup { handle, target: target.clone(), is_idle: state.is_idle() })
}
