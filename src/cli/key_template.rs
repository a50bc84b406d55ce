//! The argument of `import --key`, such as `user:{id}`.

/// The most digits of a number that is taken for the position of a column.
const POSITION_DIGITS_MAX: usize = 2;

/// A template for keys, with column names in braces. `{{` and `}}` are literal braces.
#[derive(Clone, Debug)]
pub(crate) struct KeyTemplate {
    /// The literal text before each column, followed by the text after the last one.
    texts: Vec<String>,
    columns: Vec<String>,
}

impl KeyTemplate {
    pub(super) fn parse(template: &str) -> Result<Self, String> {
        let hint = || {
            "name at least one column in braces, such as 'user:{id}'; write {{ and }} for the braces themselves"
                .to_owned()
        };
        let (mut texts, mut columns, mut text) = (Vec::new(), Vec::new(), String::new());
        let mut rest = template;
        while let Some(at) = rest.find(['{', '}']) {
            text += &rest[..at];
            rest = &rest[at..];
            if rest.starts_with("{{") || rest.starts_with("}}") {
                text += &rest[..1];
                rest = &rest[2..];
                continue;
            }
            let (column, after) = rest.strip_prefix('{').and_then(|rest| rest.split_once('}')).ok_or_else(hint)?;
            texts.push(std::mem::take(&mut text));
            columns.push(column_name(column.trim())?.to_owned());
            rest = after;
        }
        texts.push(text + rest);
        if columns.is_empty() { Err(hint()) } else { Ok(Self { texts, columns }) }
    }

    pub(crate) fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Returns the key of a row, given its text for each of [`Self::columns`].
    pub(crate) fn fill(&self, cells: &[&str]) -> String {
        self.texts.iter().zip(cells.iter().chain(&[""])).flat_map(|(text, cell)| [text.as_str(), *cell]).collect()
    }
}

/// Returns the name that stands between braces.
///
/// A small number such as `{1}` is probably meant as a position, and is a name only in quotes. In a file without a header,
/// it could equal a cell of the first row. That row would then be taken for the header and not imported.
fn column_name(text: &str) -> Result<&str, String> {
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number(text) && text.len() <= POSITION_DIGITS_MAX {
        return Err(
            "give a column's name, such as 'user:{id}', not its number; a CSV file needs a header row. If the name \
            is a small number, put it in quotes, as in 'user:{\"1\"}'"
                .into(),
        );
    }
    let quoted = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    Ok(quoted.filter(|name| !name.is_empty() && is_number(name)).unwrap_or(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_a_name_if_it_is_too_large_for_a_position_or_in_quotes() {
        assert_eq!(KeyTemplate::parse(r#"{1994}:{"7"}:{"a"}"#).unwrap().columns(), ["1994", "7", "\"a\""]);
        assert!(KeyTemplate::parse("{12}").unwrap_err().contains("quotes"));
    }
}
