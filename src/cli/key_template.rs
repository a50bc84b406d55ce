//! The argument of `import --key`, such as `user:{id}`.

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
            // Reject column numbers such as `{1}`. In a file without a header, the number could equal a cell of the
            // first row. That row would then be taken for the header and not imported.
            if column.trim().bytes().all(|byte| byte.is_ascii_digit()) {
                return Err(
                    "give a column's name, such as 'user:{id}', not its number; a CSV file needs a header row".into()
                );
            }
            texts.push(std::mem::take(&mut text));
            columns.push(column.trim().to_owned());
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
