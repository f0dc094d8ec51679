//! Reads the operator's logo, and finds its type by its content.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use bytes::Bytes;
use quick_xml::events::Event;

const MAX_BYTES: u64 = 1 << 20;

pub struct Logo {
    pub(super) media_type: &'static str,
    pub(super) content: Bytes,
}

#[derive(Debug, thiserror::Error)]
pub enum LogoError {
    #[error(transparent)]
    Unreadable(#[from] io::Error),
    #[error("it is not a file")]
    NoFile,
    #[error("it is larger than 1 MiB")]
    TooLarge,
    #[error("it is not a PNG, JPEG, WebP or SVG image")]
    UnknownType,
    #[error("the image is cut off")]
    CutOff,
    #[error("the SVG image is not valid XML: {0}")]
    InvalidXml(String),
    #[error("the SVG image lacks its xmlns attribute, so browsers would not show it")]
    NoNamespace,
}

impl Logo {
    pub fn read(path: &Path) -> Result<Logo, LogoError> {
        // Opening a named pipe would wait for ever.
        if !path.metadata()?.is_file() {
            return Err(LogoError::NoFile);
        }

        let mut content = Vec::new();
        File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut content)?;
        if content.len() as u64 > MAX_BYTES {
            return Err(LogoError::TooLarge);
        }
        Ok(Logo { media_type: media_type(&content)?, content: content.into() })
    }
}

fn media_type(content: &[u8]) -> Result<&'static str, LogoError> {
    let has = |mark: &[u8]| content.windows(mark.len()).any(|window| window == mark);

    let (media_type, is_whole) = match content {
        [0x89, b'P', b'N', b'G', ..] => ("image/png", has(b"IEND")),
        [0xff, 0xd8, 0xff, ..] => ("image/jpeg", has(&[0xff, 0xd9])),
        [b'R', b'I', b'F', b'F', a, b, c, d, b'W', b'E', b'B', b'P', ..] => {
            ("image/webp", content.len() - 8 >= u32::from_le_bytes([*a, *b, *c, *d]) as usize)
        }
        _ if has(b"<svg") => ("image/svg+xml", is_whole_svg(&String::from_utf8_lossy(content))?),
        _ => return Err(LogoError::UnknownType),
    };
    if is_whole { Ok(media_type) } else { Err(LogoError::CutOff) }
}

/// Fails unless the text begins as an SVG image. It may hold scripts, because the policy of the site's assets stops them.
fn is_whole_svg(text: &str) -> Result<bool, LogoError> {
    let mut reader = quick_xml::Reader::from_str(text);
    let mut depth = 0;

    loop {
        let event = reader.read_event().map_err(|error| LogoError::InvalidXml(error.to_string()))?;
        if let (0, Event::Start(root) | Event::Empty(root)) = (depth, &event) {
            if root.name().as_ref() != "svg" {
                return Err(LogoError::UnknownType);
            }
            if !matches!(root.try_get_attribute("xmlns"), Ok(Some(_))) {
                return Err(LogoError::NoNamespace);
            }
        }

        match event {
            Event::Start(_) => depth += 1,
            Event::End(_) if depth > 1 => depth -= 1,
            Event::End(_) => return Ok(true),
            Event::Empty(_) if depth == 0 => return Ok(true),
            Event::Eof => return Ok(false),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SVG: &str = r#"<svg xmlns="http://www.w3.org/2000/svg"><g><path d="M0 0h9"/></g></svg>"#;

    #[test]
    fn the_content_gives_the_type() {
        let saved = format!("\u{feff}<?xml version=\"1.0\"?>\r\n<!-- Müller -->\r\n<!DOCTYPE svg>\r\n{SVG}\r\n");

        assert_eq!(media_type(saved.as_bytes()).unwrap(), "image/svg+xml");
        assert_eq!(media_type(include_bytes!("../../../html/assets/icon.svg")).unwrap(), "image/svg+xml");
        assert_eq!(media_type(b"\x89PNG\r\n\x1a\n\0\0\0\0IEND").unwrap(), "image/png");
        assert_eq!(media_type(b"\xff\xd8\xff\xe0\xff\xd9").unwrap(), "image/jpeg");
        assert_eq!(media_type(b"RIFF\x04\0\0\0WEBP").unwrap(), "image/webp");
    }

    #[test]
    fn a_bad_file_is_refused_with_its_cause() {
        let page = format!("<html>{SVG}</html>");
        let cases: [(&[u8], &str); 6] = [
            (b"", "not a PNG"),
            (page.as_bytes(), "not a PNG"),
            (b"\x89PNG\r\n\x1a\n", "cut off"),
            (b"RIFF\x40\0\0\0WEBP", "cut off"),
            (b"<svg></svg>", "xmlns"),
            (b"<svg xmlns='x'><g></svg>", "not valid XML"),
        ];

        for (content, cause) in cases {
            let error = media_type(content).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn no_beginning_of_an_svg_image_is_accepted() {
        for length in 0..SVG.len() {
            assert!(media_type(&SVG.as_bytes()[..length]).is_err(), "{length}");
        }
    }
}
