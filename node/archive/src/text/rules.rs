//! The text of events about transfer quotas and retention.

use flotilla_model::command::RulesEvent;

/// Returns an event's kind and details.
pub(super) fn describe(event: &RulesEvent) -> (&'static str, Vec<(&'static str, String)>) {
    let text = |(name, number): (&'static str, u64)| (name, number.to_string());
    match event {
        RulesEvent::TransferredSet { before, after } => {
            let counters = [
                ("upload_before", before.upload),
                ("download_before", before.download),
                ("upload", after.upload),
                ("download", after.download),
            ];
            ("transfer_usage_set", counters.map(text).into())
        }
        RulesEvent::RetentionRequested => ("retention_requested", Vec::new()),
        RulesEvent::RetentionFinished { removed, error } => {
            let counts = [("files", removed.files), ("bytes", removed.bytes), ("folders", removed.folders)].map(text);
            match error.as_str() {
                "" => ("retention_finished", counts.into()),
                _ => ("retention_failed", counts.into_iter().chain([("reason", error.clone())]).collect()),
            }
        }
    }
}
