//! `cluster namespaces`.

use reqwest::Method;
use ringhold_model::cluster::Section;

use crate::{
    cli::NamespacesArgs,
    client::{Client, Path},
    failure::Failure,
    fields::Fields,
    figures::{for_people, is_for_people},
    output::{cell, escaped, list, table},
};

/// The figures by which a terminal compares the namespaces, each with its heading.
const FIGURES: &[(&str, &str)] = &[
    ("total_items", "items"),
    ("total_memory_usage", "memory"),
    ("hit_rate", "hit ratio"),
    ("recent_hit_rate", "last 3 min"),
    ("ops_per_second", "ops/s"),
    ("evictions_per_second", "evictions/s"),
    ("node_cpu_percent", "node cpu"),
];

pub(super) async fn namespaces(arguments: &NamespacesArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/namespaces");
    let Some(name) = &arguments.remove else {
        let response = client.call(Method::GET, &path.query("include_activity", Some(true))).await?;
        response.warn_if_incomplete();
        return client.show(&response, || {
            let rows = response.list("namespaces")?;
            // Scripts may parse the piped table, so its columns keep their names and places.
            Ok(if is_for_people() { comparison(&rows) } else { list(&rows, &[]) })
        });
    };
    let response = client.call(Method::DELETE, &path.namespace(name)).await?;
    let missing =
        || Failure::NotFound(format!("there is no namespace {name}; `ringhold cluster namespaces` lists them"));
    client.show_or(&response, (!response.is_found()?).then(missing), || Ok(response.message()))
}

/// Formats the namespaces for a terminal, with each quota in one column.
fn comparison(namespaces: &[Fields<'_>]) -> String {
    let row = |namespace: &Fields<'_>| {
        let [activity, quota] =
            ["activity", "quota"].map(|name| namespace.get(name).and_then(Fields::of).unwrap_or_default());
        let figures = FIGURES.iter().map(|(name, _)| {
            let value = namespace.get(name).or_else(|| activity.get(name));
            value.map_or_else(|| "-".to_owned(), |value| for_people(name, value.get()).unwrap_or_else(|| cell(value)))
        });
        let limits = Section::Quota
            .fields()
            .filter_map(|field| Some(format!("{}={}", field.name(), field.text(quota.number(field.name())?))));
        let name = escaped(&namespace.text("name").unwrap_or_default());
        [name].into_iter().chain(figures).chain([limits.collect::<Vec<_>>().join(" ")]).collect()
    };
    let header: Vec<_> =
        ["name"].into_iter().chain(FIGURES.iter().map(|(_, heading)| *heading)).chain(["quota"]).collect();
    table(&header, namespaces.iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_units_and_one_column_for_the_quota() {
        let rows = r#"[{"name": "shop", "total_items": 1200, "total_memory_usage": 2048, "quota": {"max_memory": 1024, "max_items": null},
            "activity": {"hit_rate": 90.25, "recent_hit_rate": 50.0, "ops_per_second": 7.0, "evictions_per_second": 0.0, "node_cpu_percent": 1.5}},
            {"name": "new", "total_items": 0, "total_memory_usage": 0, "quota": {}}]"#;
        let text = comparison(&serde_json::from_str::<Vec<_>>(rows).unwrap());
        let lines: Vec<_> = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(lines[1], "shop 1,200 2.0 KiB 90.2 % 50.0 % 7 0 1.5 % max_memory=1KiB");
        assert!(lines[2].ends_with("- - - - -"), "a missing figure is a dash: {text}");
    }
}
