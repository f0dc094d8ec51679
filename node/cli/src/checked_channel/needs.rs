//! Lists the definitions that a call uses, and compares them with those of a node.

use std::collections::BTreeMap;

use prost::Message;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, ReflectMessage, Value};
use tower::BoxError;

/// A method, message or enum that a call uses.
pub(super) struct Need {
    /// The full name.
    pub(super) symbol: String,
    /// The names of the used fields or values, by their numbers.
    members: BTreeMap<i32, String>,
}

/// Returns what a node must know to serve the encoded `request`. A message precedes the types of its fields.
pub(super) fn of_call(path: &str, request: &[u8]) -> Result<Vec<Need>, BoxError> {
    let pool = DescriptorPool::decode(flotilla_proto::FILE_DESCRIPTOR_SET)?;
    let (service, method) = path.trim_start_matches('/').split_once('/').ok_or("not a gRPC path")?;
    let service = pool.get_service_by_name(service).ok_or("not an admin service")?;
    let method = service.methods().find(|one| one.name() == method).ok_or("not an admin call")?;

    let mut needs = vec![Need { symbol: method.full_name().to_owned(), members: BTreeMap::new() }];
    add_message(&mut needs, &DynamicMessage::decode(method.input(), request)?);
    Ok(needs)
}

fn add_message(needs: &mut Vec<Need>, message: &DynamicMessage) {
    let parent = message.descriptor();
    for (field, value) in message.fields() {
        add(needs, parent.full_name(), field.number() as i32, field.name());
        add_value(needs, &field.kind(), value);
    }
}

fn add_value(needs: &mut Vec<Need>, kind: &Kind, value: &Value) {
    match (value, kind) {
        (Value::Message(message), _) => add_message(needs, message),
        (Value::List(items), _) => {
            for item in items {
                add_value(needs, kind, item);
            }
        }
        (Value::Map(items), Kind::Message(entry)) => {
            for item in items.values() {
                add_value(needs, &entry.map_entry_value_field().kind(), item);
            }
        }
        (Value::EnumNumber(number), Kind::Enum(parent)) => {
            // A value without a name here has come from a newer node.
            if let Some(named) = parent.get_value(*number) {
                add(needs, parent.full_name(), *number, named.name());
            }
        }
        _ => {}
    }
}

fn add(needs: &mut Vec<Need>, symbol: &str, number: i32, name: &str) {
    match needs.iter_mut().find(|need| need.symbol == symbol) {
        Some(need) => _ = need.members.insert(number, name.to_owned()),
        None => needs.push(Need { symbol: symbol.to_owned(), members: [(number, name.to_owned())].into() }),
    }
}

impl Need {
    /// Returns the names of the members that a node's encoded file descriptors lack.
    pub(super) fn unknown_in(mut self, files: &[Vec<u8>]) -> Vec<String> {
        for file in files.iter().filter_map(|bytes| FileDescriptorProto::decode(&bytes[..]).ok()) {
            self.remove_known(file.package(), &file.message_type, &file.enum_type);
        }
        self.members.into_values().collect()
    }

    fn remove_known(&mut self, scope: &str, messages: &[DescriptorProto], enums: &[EnumDescriptorProto]) {
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            if name == self.symbol {
                self.members.retain(|number, _| message.field.iter().all(|field| field.number() != *number));
            }
            self.remove_known(&name, &message.nested_type, &message.enum_type);
        }

        for one in enums {
            if format!("{scope}.{}", one.name()) == self.symbol {
                self.members.retain(|number, _| one.value.iter().all(|value| value.number() != *number));
            }
        }
    }
}
