//! Reads what a person gives to find a link: its address, its id, or words of its label.

use flotilla_model::LinkId;
use flotilla_session::login::portal::digest_of;

/// A shorter text after `/link/` is taken for a file's name. Secrets have 26 characters, but a mail may cut an address.
const MIN_SECRET_CHARS: usize = 16;

/// Returns the id of the link whose address is in a text. Mail filters wrap addresses, and then encode their slashes.
pub fn id_in_address(text: &str) -> Option<LinkId> {
    let text = text.replace("%2F", "/").replace("%2f", "/");

    for rest in text.split("/link/").skip(1) {
        let secret = rest.split(|letter: char| !letter.is_ascii_alphanumeric()).next().unwrap_or_default();
        if secret.len() >= MIN_SECRET_CHARS {
            return Some(LinkId::of(&digest_of(secret.as_bytes())));
        }
    }
    None
}

/// Replaces a link's address with its id, so that the secret goes no further. Other text stays.
pub fn without_secret(text: &str) -> String {
    id_in_address(text).map_or_else(|| text.trim().to_owned(), |id| id.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_gives_its_id_however_it_is_pasted() {
        let secret = "0123456789abcdefghijKLMNOP";
        let id = LinkId::of(&digest_of(secret.as_bytes())).to_string();

        for pasted in [
            "https://files.example.com/link/SECRET",
            " <https://files.example.com/link/SECRET/link/a.pdf>.",
            "/link/SECRET?zip",
            "https://filter.example/link/?url=https%3A%2F%2Ffiles.example.com%2Flink%2FSECRET&data=1",
        ] {
            assert_eq!(without_secret(&pasted.replace("SECRET", secret)), id, "{pasted}");
        }
        for other in ["Invoices", "/in/link/a.csv", &id] {
            assert_eq!(without_secret(other), other);
        }
    }
}
