//! Values as Go's standard library parses and formats them. Clients know its error messages.

pub(crate) use quorate_base::quote::quote;
pub(crate) use quorate_base::strconv::parse_bool;

/// Why a text is not a number, as Go's `strconv` says it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("strconv.{function}: parsing {}: {problem}", quote(.text))]
pub(crate) struct InvalidNumber {
    function: &'static str,
    text: String,
    problem: &'static str,
}

/// Parses an unsigned number like Go's `strconv.ParseUint` in base 10, with the same errors.
pub(crate) fn parse_unsigned(text: &str) -> Result<u64, InvalidNumber> {
    let error = |problem| InvalidNumber { function: "ParseUint", text: text.to_owned(), problem };
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(error("invalid syntax"));
    }
    text.parse().map_err(|_| error("value out of range"))
}

/// Parses a number that may have a sign like Go's `strconv.Atoi`, with the same errors.
pub(crate) fn parse_signed(text: &str) -> Result<i64, InvalidNumber> {
    let error = |problem| InvalidNumber { function: "Atoi", text: text.to_owned(), problem };
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(error("invalid syntax"));
    }
    text.parse().map_err(|_| error("value out of range"))
}

/// A finite number as Go's encoder of JSON writes it: with an exponent only if it is very small or large.
pub(crate) fn float(number: f64) -> String {
    const PLAIN: std::ops::Range<f64> = 1e-6..1e21;
    if number == 0.0 || PLAIN.contains(&number.abs()) {
        return number.to_string();
    }
    let text = format!("{number:e}");
    // Go writes the sign of every exponent.
    if text.contains("e-") { text } else { text.replace('e', "e+") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_parse_as_in_go() {
        assert_eq!((parse_signed("-7"), parse_signed("+7")), (Ok(-7), Ok(7)));
        for text in ["", "-", "x", "1.0"] {
            assert_eq!(
                parse_signed(text).unwrap_err().to_string(),
                format!("strconv.Atoi: parsing {text:?}: invalid syntax")
            );
        }
        assert!(parse_signed("99999999999999999999").unwrap_err().to_string().ends_with("value out of range"));
        assert_eq!(parse_unsigned("18446744073709551615"), Ok(u64::MAX));
        for (text, what) in [
            ("", r#"parsing "": invalid syntax"#),
            ("+1", r#"parsing "+1": invalid syntax"#),
            ("-1", r#"parsing "-1": invalid syntax"#),
            ("1_0", r#"parsing "1_0": invalid syntax"#),
            ("18446744073709551616", r#"parsing "18446744073709551616": value out of range"#),
        ] {
            assert_eq!(parse_unsigned(text).unwrap_err().to_string(), format!("strconv.ParseUint: {what}"));
        }
    }

    #[test]
    fn floats_are_written_as_in_go() {
        for (number, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (3.0, "3"),
            (0.00001, "0.00001"),
            (0.000001, "0.000001"),
            (0.00000012, "1.2e-7"),
            (-2e-9, "-2e-9"),
            (1e20, "100000000000000000000"),
            (1e21, "1e+21"),
            (8e300, "8e+300"),
            (1.5e-12, "1.5e-12"),
        ] {
            assert_eq!(float(number), text);
        }
    }
}
