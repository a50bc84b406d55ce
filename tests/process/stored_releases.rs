//! What earlier releases have stored opens whole. `tests/stored/make.py` has made the archives with their real binaries.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use ringhold_harness::{client::Api, clock::Clock, fleet::Fleet, process::command, server::Server, wait};
use ringhold_model::FeatureLevel;
use serde_json::{Value, json};
use tempfile::TempDir;

const ADMIN_KEY: &str = "the-admin-key-of-the-stored-clusters";
/// The strategies that keep an item in memory on a disk too. The keys of such items begin with these names.
const STORED_STRATEGIES: [&str; 2] = ["write_through", "write_behind"];

/// An unpacked archive.
struct Stored {
    name: String,
    folder: TempDir,
    expected: Value,
    /// The environment that sets a process's clock back to when the archive was made, because its items have TTLs.
    clock: Vec<(String, String)>,
}

impl Stored {
    fn all() -> impl Iterator<Item = Self> {
        let entries =
            fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored")).expect("the folder exists");
        let mut archives: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
        archives.retain(|path| path.extension().is_some_and(|extension| extension == "xz"));
        archives.sort();
        for level in 1..FeatureLevel::CURRENT.0 {
            assert!(
                archives.iter().any(|path| path.ends_with(format!("level-{level}.tar.xz"))),
                "level {level} has none"
            );
        }
        archives.into_iter().map(|archive| Self::unpack(&archive))
    }

    fn unpack(archive: &Path) -> Self {
        let folder = TempDir::new().expect("a temporary folder");
        let status = Command::new("tar").arg("-xJf").arg(archive).current_dir(&folder).status();
        assert!(status.expect("tar starts").success());
        let description = folder.path().join("expected.json");
        let expected = fs::read(&description).expect("the archive describes itself");
        let made = fs::metadata(description).and_then(|file| file.modified()).expect("tar keeps the time");
        let age = made.elapsed().expect("it was made in the past").as_secs();
        let clock = Clock::ahead(&folder.path().join("clock"), -age.cast_signed()).environment();
        let name = archive.file_name().expect("a name").display().to_string();
        println!("opening {name}");
        Self { name, folder, expected: serde_json::from_slice(&expected).expect("it is JSON"), clock }
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.folder.path().join(name)).filter(|path| path.exists())
    }

    fn list(&self, name: &str) -> impl Iterator<Item = &Value> {
        self.expected[name].as_array().expect("a list").iter()
    }

    /// Checks the items that `is_wanted` selects, including those that were deleted.
    async fn assert_items(&self, api: &Api, is_wanted: impl Fn(&Value) -> bool) {
        let wanted: Vec<_> = self.list("items").filter(|item| is_wanted(item)).collect();
        assert!(wanted.len() >= 12, "{}", self.name);
        for stored in wanted {
            let path = format!("/api/cache/get/{}?backend={}", text(&stored["key"]), text(&stored["backend"]));
            let mut item = api.in_namespace(text(&stored["namespace"])).get(&path).await.ok()["cache_item"].take();
            if item.is_object() {
                item["has_ttl"] = json!(item["ttl"].as_u64() > Some(0));
            }
            assert!(includes(&item, &stored["item"]), "{}: expected {stored}, found {item}", self.name);
        }
    }

    async fn assert_configuration(&self, api: &Api) {
        for read in self.list("configuration") {
            let response = api.in_namespace(text(&read["namespace"])).get(text(&read["path"])).await.ok();
            let found = response.pointer(&format!("/{}", text(&read["field"]))).expect("the field exists");
            assert!(includes(found, &read["expected"]), "{}: expected {read}, found {found}", self.name);
        }
        let reader = api.with_key(text(&self.expected["api_key"]));
        reader.in_namespace("shop").get("/api/cache/get/k").await.ok();
        reader.get("/api/cache/get/k").await.refused(403, "forbidden");
        assert_eq!(api.get("/api/keys").await.ok()["total_keys"], 1, "{}: the other key was revoked", self.name);
    }

    async fn assert_audit_log(&self, api: &Api) {
        let log = api.get("/api/audit?limit=1000").await.ok();
        // A full log drops its oldest clears for the entries of the upgrade.
        for entry in self.list("audit").filter(|entry| entry["action"] != "namespace.clear") {
            let is_kept = log["entries"].as_array().expect("a list").iter().any(|found| includes(found, entry));
            assert!(is_kept, "{}: {entry} is not in {log}", self.name);
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

/// Returns whether `found` is `expected`, apart from the fields that later releases have added.
fn includes(found: &Value, expected: &Value) -> bool {
    match expected {
        Value::Object(fields) => found.is_object() && fields.iter().all(|(name, value)| includes(&found[name], value)),
        _ => found == expected,
    }
}

/// A cluster of this build.
struct Site {
    fleet: Fleet,
    api: Api,
    clock: Vec<(String, String)>,
    _redis: Server,
}

impl Site {
    /// Starts a node on each data folder, or one new node if there is none.
    async fn start(stored: &Stored, folders: &[PathBuf], store: &str) -> Self {
        let (redis, key) = (Server::redis().await, "1".repeat(64));
        let (url, mut fleet) = (format!("redis://{}", redis.address), Fleet::prepare(folders.len().max(1)));
        let settings = [
            ("CACHE_ENCRYPTION_KEY", &*key),
            ("REDIS_URL", &url),
            ("RINGHOLD_PERSIST", "true"),
            ("RINGHOLD_STORE", store),
        ];
        for (number, member) in fleet.members.iter_mut().enumerate() {
            member.environment = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
            member.environment.extend_from_slice(&stored.clock);
            folders.get(number).into_iter().for_each(|folder| member.data.clone_from(folder));
        }
        fleet.start_nodes(&Vec::from_iter(0..fleet.members.len()));
        let settings = [("CACHE_AUTH_ENABLED", "true"), ("CACHE_API_KEY", ADMIN_KEY), ("CACHE_MAX_TTL", "3650d")];
        let clock = stored.clock.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        fleet.add_router(&[], &Vec::from_iter(clock.chain(settings))).await;
        let api = fleet.api().with_key(ADMIN_KEY);
        wait::until("the cluster is healthy at the current feature level", async || {
            let is_healthy = api.get("/health").await.ok()["status"] == "healthy";
            (is_healthy && api.get("/api/cluster").await.json()["feature_level"] == FeatureLevel::CURRENT.0)
                .then_some(())
        })
        .await;
        Self { fleet, api, clock: stored.clock.clone(), _redis: redis }
    }

    fn run(&self, words: &[&str], file: &Path) {
        let mut command = command(self.fleet.folder(), words);
        command.envs(self.clock.clone());
        let output = command.arg(file).env("RINGHOLD_URL", self.api.base()).env("CACHE_API_KEY", ADMIN_KEY).output();
        let output = output.expect("the binary starts");
        assert!(output.status.success(), "{}: {}", file.display(), String::from_utf8_lossy(&output.stderr));
    }
}

#[tokio::test]
async fn the_stopped_clusters_of_all_releases_open_whole() {
    for stored in Stored::all() {
        let folders: Vec<_> = (0..).map_while(|number| stored.path(&format!("data-{number}"))).collect();
        let site = Site::start(&stored, &folders, if stored.name.contains("redb") { "redb" } else { "sled" }).await;
        let is_on_disk = |stored: &Value| {
            stored["backend"] != "memory" || STORED_STRATEGIES.iter().any(|name| text(&stored["key"]).starts_with(name))
        };
        stored.assert_items(&site.api, |item| stored.expected["keeps_memory"] == true || is_on_disk(item)).await;
        stored.assert_configuration(&site.api).await;
        stored.assert_audit_log(&site.api).await;
    }
}

#[tokio::test]
async fn the_exports_and_backups_of_all_releases_are_read_whole() {
    for mut stored in Stored::all() {
        let Some(state) = stored.path("files/state.json") else { continue };
        if let Some(backup) = stored.path("files/whole.backup") {
            let site = Site::start(&stored, &[], "sled").await;
            site.run(&["restore"], &backup);
            // The journals were filled after the backup.
            stored.assert_items(&site.api, |item| item["backend"] != "redis").await;
            stored.assert_configuration(&site.api).await;
        }
        // The file of `cluster backup` has this setting only if it was changed.
        stored.expected["configuration"][0]["expected"].as_object_mut().expect("settings").remove("remove_after_s");
        let data = stored.folder.path().join("restored");
        let mut restore = command(stored.folder.path(), &["cluster", "restore", "--data", "restored"]);
        assert!(restore.arg(state).output().expect("the binary starts").status.success(), "{}", stored.name);
        let site = Site::start(&stored, &[data], "sled").await;
        stored.assert_configuration(&site.api).await;
        for export in ["files/export.json", "files/export.ndjson"] {
            site.api.post("/api/cache/clear", &json!({})).await.ok();
            site.run(&["import"], &stored.path(export).expect("every release exports"));
            stored.assert_items(&site.api, |item| item["namespace"] == "default" && item["backend"] == "memory").await;
        }
    }
}
