//! Tests that the checked-in code matches the .proto files.

use std::path::{Path, PathBuf};

use prost::Message;

/// If this variable is set, the test writes the files instead of comparing them.
const WRITE: &str = "FLOTILLA_WRITE_GENERATED";
const PACKAGE: &str = "flotilla.admin.v1";

/// The messages that are also answers of REST and of the command line. A name after a colon is that of the schema.
const ANSWERS: &str = "Action Authority Automation AutomationOutcome AutomationStatus AutomationTrial ExpectedFile \
    AutomationFile AutomationRun Binding \
    ClusterActivity DirectoryFinding ExpiredFile GetRetentionRunResponse:RetentionRun \
    HeldAddress HostKey Link ListHeldAddressesResponse:HeldAddresses ListRefusedLoginsResponse:RefusedLogins Move \
    NodeActivity NodeCertificate NodeReport NodeStorage PreviewRetentionRunResponse:RetentionPreview Quota \
    RefusedLogin SshClient SshHandshake Token:NamedToken TrafficPoint UpdatePreview Upload ValueChange";

/// REST has the log index in a header.
const IN_HEADER: &str = "#[serde(skip)]";
const IF_SET: &str = r#"#[serde(skip_serializing_if = "Option::is_none")]"#;

/// The fields that differ in JSON, or whose schema lists their values.
const FIELDS: [(&str, &str); 12] = [
    ("Action.state", r#"#[schemars(extend("enum" = ["pending", "backlog", "given_up"]))]"#),
    ("Automation.status", "#[serde(skip_deserializing)]"),
    ("ExpectedFile.state", r#"#[schemars(extend("enum" = ["waiting", "come", "late", "missing", "unknown"]))]"#),
    ("GetRetentionRunResponse.log_index", IN_HEADER),
    (
        "GetRetentionRunResponse.state",
        r#"#[schemars(extend("enum" = ["none", "waiting", "running", "finished", "failed"]))]"#,
    ),
    (
        "Move.stage",
        r#"#[schemars(extend("enum" = ["checking", "copying", "switching", "removing", "undoing", "done", "cancelled"]))]"#,
    ),
    ("NodeActivity.report", IF_SET),
    ("PreviewRetentionRunResponse.log_index", IN_HEADER),
    ("Token.kind", r#"#[schemars(extend("enum" = ["standing", "login", "api_key"]))]"#),
    ("UpdatePreview.log_index", IN_HEADER),
    ("UpdatePreview.retention", IF_SET),
    ("UpdatePreview.warnings", r#"#[serde(skip_serializing_if = "Vec::is_empty")]"#),
];

#[test]
fn the_generated_admin_services_are_current() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let descriptors = protox::compile(sources(root), [root.join("proto")]).expect("the .proto files");
    let bytes = descriptors.encode_to_vec();
    let made = tempfile::tempdir().expect("a temporary folder");
    let mut generator = tonic_prost_build::configure();
    for answer in ANSWERS.split_whitespace() {
        let (message, schema) = answer.split_once(':').unwrap_or((answer, answer));
        let derive = format!("#[derive(serde::Serialize, schemars::JsonSchema)] #[schemars(rename = {schema:?})]");
        generator = generator.message_attribute(format!(".{PACKAGE}.{message}"), derive);
    }
    let request = "#[derive(serde::Deserialize)] #[serde(default, deny_unknown_fields)]";
    generator = generator.message_attribute(format!(".{PACKAGE}.Automation"), request);
    for (field, attribute) in FIELDS {
        generator = generator.field_attribute(format!(".{PACKAGE}.{field}"), attribute);
    }
    generator
        .emit_rerun_if_changed(false)
        .btree_map(".")
        .out_dir(made.path())
        .compile_fds(descriptors)
        .expect("generated code");
    let code = std::fs::read(made.path().join(format!("{PACKAGE}.rs"))).expect("the generated file");
    check(&root.join(format!("src/gen/{PACKAGE}.rs")), &code);
    check(&root.join(format!("src/gen/{PACKAGE}.bin")), &bytes);
}

fn sources(root: &Path) -> Vec<PathBuf> {
    let folder = std::fs::read_dir(root.join("proto/flotilla/admin/v1")).expect("the folder of .proto files");
    let mut files: Vec<PathBuf> = folder.map(|entry| entry.expect("a folder entry").path()).collect();
    files.sort();
    files
}

fn check(kept: &Path, new: &[u8]) {
    if std::env::var_os(WRITE).is_some() {
        std::fs::write(kept, new).expect("writing the generated file");
    }
    let old = std::fs::read(kept).unwrap_or_default();
    assert!(old == new, "proto/ changed: run this test with {WRITE}=1 and commit {}", kept.display());
}
