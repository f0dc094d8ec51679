//! Applies the first command, which gives the cluster its identity.

use super::{Scope, validate};
use crate::command::InitCluster;
use crate::event::EventKind;
use crate::level::INITIAL_LEVEL;
use crate::{CommandOutput, Effect, NodeId, Refusal, Reply, Settings};

const EVENT_WINDOW: u64 = 10_000;
const REQUEST_WINDOW: u64 = 10_000;

pub(super) fn apply(scope: &mut Scope<'_>, command: &InitCluster) -> Reply {
    if let Some(settings) = &scope.state.settings {
        return Err(Refusal::AlreadyInitialised { cluster_id: settings.cluster_id.clone() });
    }
    validate::text("cluster_id", &command.cluster_id, 1, 64)?;
    scope.put_settings(Settings {
        cluster_id: command.cluster_id.clone(),
        feature_level: INITIAL_LEVEL,
        event_window: EVENT_WINDOW,
        request_window: REQUEST_WINDOW,
        last_node: NodeId(0),
        join_tokens: Vec::new(),
        revision: scope.index,
    });
    scope.event(EventKind::ClusterInitialised { cluster_id: command.cluster_id.clone() });
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Revision(scope.index))
}
