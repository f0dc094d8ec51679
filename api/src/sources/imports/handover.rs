//! Finds the imported groups that their users' LDAP servers map too, and hands them to those servers.

use flotilla_model::command::RunStep;
use flotilla_model::{Name, State, User};
use flotilla_proto::admin::v1::hand_over_groups_response::Membership;

use super::Importer;
use crate::error::ApiError;
use crate::service::Caller;

impl Importer<'_> {
    /// Returns what becomes of the mapped groups of these users. With `applies`, it also hands them over.
    pub(crate) async fn hand_over_groups(
        &self,
        caller: &Caller,
        state: &State,
        source: &Name,
        users: Vec<&User>,
        applies: bool,
    ) -> Result<Vec<Membership>, ApiError> {
        let mut memberships = Vec::new();
        let mut steps = Vec::new();
        for user in users {
            let Some(directory) = self.directory_named(&user.rules.checked_by) else { continue };
            let handover = state.handover(user, directory.mapped_groups());

            let handed = handover.handed.iter().map(|one| (one.group.clone(), Vec::new()));
            for (group, kept_for) in handed.chain(handover.kept) {
                memberships.push(Membership {
                    username: user.username.to_string(),
                    group: group.to_string(),
                    directory: directory.name().to_owned(),
                    kept_for: kept_for.into_iter().map(String::from).collect(),
                });
            }

            if applies && !handover.handed.is_empty() {
                let groups = handover.handed.into_iter().map(|one| one.group).collect();
                steps.push(RunStep::HandOverGroups { username: user.username.clone(), groups });
            }
            tokio::task::consume_budget().await;
        }

        if !steps.is_empty() {
            self.advance_run(caller, source, 0, steps).await?;
        }
        Ok(memberships)
    }
}
