//! Words for the commands that messages suggest.

use std::fmt::Display;

/// Quotes a word, unless a POSIX shell takes it as it is.
pub fn quoted(word: impl Display) -> String {
    let word = word.to_string();
    let is_plain = |character: char| character.is_alphanumeric() || "%+,-./:=@_".contains(character);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word;
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        assert_eq!(quoted("/etc/paxos/data-%i.conf"), "/etc/paxos/data-%i.conf");
        assert_eq!(
            ["my cluster", "$(x)", "", "it's"].map(quoted),
            ["'my cluster'", "'$(x)'", "''", r"'it'\''s'"]
        );
    }
}
