//! Matches a key against the text of a search field. It is not in `core`, which has no Unicode tables.

use std::ops::RangeInclusive;

use unicode_normalization::UnicodeNormalization as _;

/// The accents of Latin, Greek and Cyrillic letters. The marks of other scripts, such as Devanagari's vowels, are letters.
const ACCENTS: RangeInclusive<char> = '\u{300}'..='\u{36f}';
/// Letters whose stroke or ligature does not decompose, and the curly apostrophe, with what people type for them.
const PLAIN_LETTERS: [(char, &str); 8] =
    [('ß', "ss"), ('ς', "σ"), ('ø', "o"), ('ł', "l"), ('đ', "d"), ('æ', "ae"), ('œ', "oe"), ('’', "'")];

/// The words that a key must all contain, in any order, case and Unicode form, and with or without accents.
pub(crate) struct NameSearch {
    words: Vec<String>,
}

impl NameSearch {
    pub(crate) fn new(text: &str) -> Self {
        let mut words = Vec::from_iter(folded(text).split_whitespace().map(str::to_owned));
        words.sort();
        words.dedup();
        Self { words }
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        if self.words.is_empty() {
            return true;
        }
        let name = folded(name);
        self.words.iter().all(|word| name.contains(word))
    }
}

/// Upper case turns ß into SS. macOS writes names in NFD.
fn folded(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let lower = String::from_iter(text.nfkd()).to_uppercase().to_lowercase();
    let plain: String = lower.nfd().filter(|letter| !ACCENTS.contains(letter)).nfc().collect();
    PLAIN_LETTERS.iter().fold(plain, |text, (letter, typed)| text.replace(*letter, typed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_match_in_any_order_and_without_accents() {
        for (text, name) in [
            ("resume", "cv/Résumé.pdf"),
            ("résumé", "cv/RESUME.pdf"),
            ("resume", "Re\u{301}sume\u{301}.pdf"),
            ("sales q3", "Q3 sales.xlsx"),
            (" q3\u{3000}sales ", "sales/2026-Q3.xlsx"),
            ("strasse", "Straße"),
            ("gross", "GROẞ"),
            ("abc", "ＡＢＣ"),
            ("lodz", "Łódź"),
            ("ann's", "Ann’s notes"),
            ("istanbul", "İstanbul"),
            ("οδοσ", "Οδός"),
            ("", "anything"),
        ] {
            assert!(NameSearch::new(text).matches(name), "{text} in {name}");
        }
        for (text, name) in [("sales q4", "Q3 sales.xlsx"), ("か", "が"), ("하", "한"), ("कल", "काल")]
        {
            assert!(!NameSearch::new(text).matches(name), "{text} in {name}");
        }
    }
}
