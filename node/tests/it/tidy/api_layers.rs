//! Checks that each module of `api` uses only the layers below its own.

use super::layers::{names_from, product_code};
use super::{files, root, words};

/// The layers from lowest to highest. The modules of one layer do not use each other.
const LAYERS: [&[&str]; 8] = [
    &["access", "backup", "clock", "error", "interface", "join_token", "peer", "readiness", "requests"],
    &["human"],
    &["service"],
    &["json"],
    &["sources"],
    &["authorize"],
    &["grpc", "rest"],
    &["server"],
];

fn layer_of(module: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&module))
}

/// Returns the module from which `lib` exports `name`, or else `name` itself.
fn origin<'a>(lib: &'a str, name: &'a str) -> &'a str {
    for rest in lib.split("pub use ").skip(1) {
        let export = rest.split(';').next().unwrap();
        let (path, items) = export.rsplit_once("::").unwrap();
        if words(items).any(|item| item == name) {
            return words(path).next().unwrap();
        }
    }
    name
}

#[test]
fn no_module_uses_a_higher_layer() {
    let source = root().join("api/src");
    let lib = std::fs::read_to_string(source.join("lib.rs")).unwrap();

    for file in files(&source).iter().filter(|file| !file.ends_with("lib.rs")) {
        let path = file.strip_prefix(&source).unwrap();
        let module = words(path.to_str().unwrap()).next().unwrap();
        let layer = layer_of(module);
        assert!(layer.is_some(), "LAYERS lacks the module {module}");

        let code = product_code(file);
        for name in names_from("crate::", &code, path.iter().count()) {
            let used = origin(&lib, name);
            assert!(used == module || layer_of(used) < layer, "{path:?} uses {used}, which is not below {module}");
        }

        // The service could call such a method without any import.
        let may_extend_service = ["service", "authorize"].contains(&module);
        assert!(may_extend_service || !code.contains("impl Service {"), "{path:?} adds methods to Service");
    }
}

#[test]
fn an_import_is_seen_in_each_spelling() {
    let lib = "pub use rest::json::{\n    openapi,\n};";
    for code in ["use crate::rest::X;", "use crate::{a::{B}, rest};", "super::super::rest::x()", "crate::openapi()"] {
        assert!(names_from("crate::", code, 2).iter().any(|name| origin(lib, name) == "rest"), "{code}");
    }

    assert!(names_from("crate::", "use super::rest;", 2).is_empty());
}
