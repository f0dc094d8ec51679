//! Derives the pages' colours from the operator's accent colour, so that all text stays readable.

use std::fmt;
use std::str::FromStr;

/// WCAG 2.2 asks for 4.5 between text and its background.
const MIN_CONTRAST: f64 = 4.6;
/// The bar's links are paler than white, and the current one lies on a lighter patch.
const BAR_CONTRAST: f64 = 12.0;
const BLACK: Colour = Colour([0, 0, 0]);
const WHITE: Colour = Colour([255, 255, 255]);
/// `--card` in the dark scheme of base.css.
const DARK_CARD: Colour = Colour([0x13, 0x1c, 0x27]);
/// `--sunk` of base.css, light and dark. Of the plain backgrounds, it has the least contrast to text.
const SUNK: [Colour; 2] = [Colour([0xee, 0xf1, 0xf5]), Colour([0x1b, 0x27, 0x35])];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accent(Colour);

#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not a colour in hexadecimal digits")]
pub struct NoColour(String);

/// Red, green and blue in sRGB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Colour([u8; 3]);

/// The colours of the light or the dark scheme.
struct Scheme {
    accent: Colour,
    /// The background of marks and pills, whose text has the accent.
    tint: Colour,
    bar: Colour,
}

impl FromStr for Accent {
    type Err = NoColour;

    /// Reads `#0a66b2` or `#06b`, with or without the `#`.
    fn from_str(text: &str) -> Result<Accent, NoColour> {
        let mut digits = text.trim().trim_start_matches('#').to_owned();
        if digits.len() == 3 {
            digits = digits.chars().flat_map(|digit| [digit, digit]).collect();
        }

        let mut channels = [0; 3];
        hex::decode_to_slice(digits, &mut channels).map_err(|_| NoColour(text.to_owned()))?;
        Ok(Accent(Colour(channels)))
    }
}

impl Accent {
    /// Returns the CSS that replaces the colours of base.css.
    pub(super) fn styles(self) -> String {
        let [light, dark] = self.schemes();
        let accent = format!("--accent: light-dark({}, {});", light.accent, dark.accent);
        let tint = format!("--accent-bg: light-dark({}, {});", light.tint, dark.tint);
        let bar = format!("--rail: light-dark({}, {});", light.bar, dark.bar);
        format!(":root {{ {accent} {tint} {bar} --rail-text: #e2e2e2; }}\n")
    }

    fn schemes(self) -> [Scheme; 2] {
        let Accent(given) = self;
        let bar = given.readable_on(WHITE, BAR_CONTRAST, BLACK);

        let tint = WHITE.mix(given, 8);
        let accent = given.readable_on(SUNK[0], MIN_CONTRAST, BLACK).readable_on(tint, MIN_CONTRAST, BLACK);
        let light = Scheme { accent, tint, bar };

        let tint = DARK_CARD.mix(given, 12);
        let accent = given.readable_on(SUNK[1], MIN_CONTRAST, WHITE).readable_on(tint, MIN_CONTRAST, WHITE);
        [light, Scheme { accent, tint, bar: bar.mix(BLACK, 50) }]
    }
}

impl Colour {
    /// Mixes in as little of `extreme` as gives the contrast. `extreme` is black or white, so the hue stays.
    fn readable_on(self, background: Colour, contrast: f64, extreme: Colour) -> Colour {
        let mut shades = (0..100).map(|percent| self.mix(extreme, percent));
        shades.find(|shade| shade.contrast(background) >= contrast).unwrap_or(extreme)
    }

    fn mix(self, other: Colour, percent: u16) -> Colour {
        let channel = |at: usize| (u16::from(self.0[at]) * (100 - percent) + u16::from(other.0[at]) * percent) / 100;
        Colour([0, 1, 2].map(|at| channel(at) as u8))
    }

    /// Returns the contrast ratio of WCAG 2.2, from 1 to 21.
    fn contrast(self, other: Colour) -> f64 {
        let ratio = (self.luminance() + 0.05) / (other.luminance() + 0.05);
        ratio.max(1.0 / ratio)
    }

    fn luminance(self) -> f64 {
        let linear = |value: f64| if value <= 0.04045 { value / 12.92 } else { ((value + 0.055) / 1.055).powf(2.4) };
        let [red, green, blue] = self.0.map(|channel| linear(f64::from(channel) / 255.0));
        0.2126 * red + 0.7152 * green + 0.0722 * blue
    }
}

impl fmt::Display for Colour {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "#{}", hex::encode(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn colour(text: &str) -> Colour {
        text.parse::<Accent>().unwrap().0
    }

    #[test]
    fn a_colour_is_read_as_people_type_it() {
        for text in ["#0066bb", "0066BB", " #06b "] {
            assert_eq!(colour(text), Colour([0, 0x66, 0xbb]));
        }
        for text in ["red", "#0066b", "#0066bb80", "#06b;}", "ü0", "rgb(0, 1, 2)"] {
            assert!(text.parse::<Accent>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_readable_colour_stays_as_it_is() {
        let accent = Accent(colour("#0a66b2"));
        assert_eq!(accent.schemes()[0].accent, accent.0);
    }

    proptest::proptest! {
        #[test]
        fn text_is_readable_with_any_colour(channels: [u8; 3]) {
            let [light, dark] = Accent(Colour(channels)).schemes();

            for (scheme, backgrounds) in [(light, "#fff #f4f6f8 #eef1f5"), (dark, "#131c27 #0c131b #1b2735 #08131f")] {
                for background in backgrounds.split(' ').map(colour).chain([scheme.tint]) {
                    assert!(scheme.accent.contrast(background) >= 4.5);
                }
                assert!(colour("#e2e2e2").contrast(scheme.bar.mix(WHITE, 10)) >= 4.5);
            }
        }
    }
}
