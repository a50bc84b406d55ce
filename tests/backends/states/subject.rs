//! The backend under test, and the means to put it into each state. Nodes get only the documented privileges.

use std::{
    fs,
    io::{self, BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use ringhold_harness::{
    process::free_address,
    proxy::{
        Network,
        rule::{Party, Rule},
    },
    server::{Server, database_at, redis_at},
    wait,
};
use ringhold_node::backend::{DatabaseSettings, Settings};
use tempfile::TempDir;

use self::Kind::{Files, MariaDb, Memcached, MySql, PgBouncer, PgBouncerSessions, Postgres, Redis, Sqlite};
use crate::conformance::key;

/// The value of the rows that return with a snapshot. It is too long to be kept in a stub.
pub const OUTDATED: &str = "this value was overwritten or deleted after the snapshot";

/// A client for SQLite that runs one statement per line.
const SQLITE_SHELL: &str = "import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
for line in sys.stdin:
    for row in db.execute(line): print(row[0], flush=True)";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Redis,
    Memcached,
    Postgres,
    /// PgBouncer in transaction mode.
    PgBouncer,
    /// PgBouncer in session mode, of which the URL gives no sign.
    PgBouncerSessions,
    MariaDb,
    MySql,
    Sqlite,
    Files,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Down,
    Slow,
    Locked,
    /// Writes run for ever without waiting for a lock, so no lock timeout ends them.
    Stuck,
    Full,
    ReadOnly,
    Emptied,
    SetBack,
}

impl Kind {
    pub fn backend(self) -> &'static str {
        match self {
            Redis => "redis",
            Memcached => "memcached",
            Files => "file",
            _ => "database",
        }
    }

    pub fn is_local(self) -> bool {
        matches!(self, Sqlite | Files)
    }

    pub fn is_sql_server(self) -> bool {
        self.backend() == "database" && self != Sqlite
    }

    /// Returns a part of the reason that the health report must give.
    pub fn reason(self, state: State) -> &'static str {
        match (state, self) {
            (State::Locked, Postgres | PgBouncer) => "lock timeout",
            (State::Locked, MariaDb | MySql) => "Lock wait timeout",
            (State::Full, Redis | Memcached) => "memory",
            (State::Full, MariaDb | MySql | Sqlite) => "is full",
            (State::Full, _) => "No space left",
            (State::ReadOnly, Sqlite) => "I/O error",
            (State::ReadOnly, _) => "only",
            _ => "node ",
        }
    }
}

pub struct Subject {
    pub kind: Kind,
    pub settings: Settings,
    is_down: bool,
    /// The client that holds a lock. It ends when its input is closed.
    locker: Option<Child>,
    disk: Option<SmallDisk>,
    network: Network,
    pooler: Option<Server>,
    server: Option<Server>,
    folder: TempDir,
}

/// A small file system, which can really be filled.
struct SmallDisk(PathBuf);

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

impl Subject {
    pub async fn start(kind: Kind, state: State) -> Self {
        let server = match kind {
            Redis => Some(Server::redis().await),
            Memcached if state == State::Full => Some(Server::memcached_with(&["-m", "2", "-M"]).await),
            Memcached => Some(Server::memcached().await),
            Postgres | PgBouncer | PgBouncerSessions => Some(Server::postgres().await),
            MariaDb => Some(Server::mariadb().await),
            MySql => Some(Server::mysql().await),
            Sqlite | Files => None,
        };
        let (settings, is_down, locker, disk, pooler) = Default::default();
        let (network, folder) = (Network::start(), TempDir::new().unwrap());
        let mut subject = Self { kind, settings, is_down, locker, disk, network, pooler, server, folder };
        if state == State::Full || (state, kind) == (State::ReadOnly, Files) {
            subject.use_small_disk().await;
        }
        subject.settings = match kind {
            Sqlite => {
                Settings { database: Some(DatabaseSettings::Sqlite(subject.data().join("db"))), ..Settings::default() }
            }
            Files => Settings { file: Some(subject.data()), ..Settings::default() },
            _ => subject.admit_node(state).await,
        };
        subject.settings.write_store = kind.backend().parse().unwrap();
        subject
    }

    async fn admit_node(&mut self, state: State) -> Settings {
        let rights = "SELECT, INSERT, UPDATE, DELETE";
        match self.kind {
            Redis | Memcached => {}
            MariaDb | MySql => self.tell(&format!("CREATE USER app IDENTIFIED BY 'pw'; GRANT {rights} ON cache.* TO app")),
            _ => self.tell(&format!(
                "CREATE USER app; REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT {rights} ON ringhold_items, ringhold_schema TO app"
            )),
        }
        if matches!(self.kind, PgBouncer | PgBouncerSessions) {
            let mode = if self.kind == PgBouncer { "transaction" } else { "session" };
            self.pooler =
                Some(self.server().pgbouncer("app", &format!("pool_mode = {mode}\nserver_login_retry = 1")).await);
        }
        let mut address = self.pooler.as_ref().unwrap_or(self.server()).address;
        if state == State::Slow {
            let behind = std::mem::replace(&mut address, free_address());
            self.network.add_node(0, address, behind);
        }
        match self.kind {
            Redis => redis_at(&format!("redis://{address}")),
            Memcached => Settings { memcached: vec![address.to_string()], ..Settings::default() },
            MariaDb | MySql => database_at(format!("mysql://app:pw@{address}/cache")),
            PgBouncer => database_at(format!("postgres://app@{address}/postgres?statement-cache-capacity=0")),
            _ => database_at(format!("postgres://app@{address}/postgres")),
        }
    }

    async fn use_small_disk(&mut self) {
        let path = match self.kind {
            Redis | Memcached | MariaDb => return,
            Sqlite | Files => self.data(),
            MySql => {
                self.tell("DROP TABLE ringhold_items, ringhold_schema");
                self.server().folder.path().join("data/cache")
            }
            _ => self.server().folder.path().join("small"),
        };
        fs::create_dir_all(&path).unwrap();
        shell(&path, r#"mount -t tmpfs -o size=32m tmpfs "$PWD" && chown --reference=.. "$PWD""#);
        self.disk = Some(SmallDisk(path.clone()));
        match self.kind {
            Sqlite | Files => {}
            MySql => self.server().driver().check().await.unwrap(),
            _ => self.tell(&format!(
                "CREATE TABLESPACE small LOCATION '{}'; ALTER TABLE ringhold_items SET TABLESPACE small",
                path.display()
            )),
        }
    }

    pub async fn enter(&mut self, state: State) {
        match (state, self.kind) {
            (State::Down, _) => self.stop(),
            (State::Slow, _) => self.network.set_both(Party::Other, Party::Node(0), Rule::Throttle(400_000)),
            (State::Locked, Redis) => self.tell("CLIENT PAUSE 600000 WRITE"),
            (State::Locked, MariaDb | MySql) => self.lock("FLUSH TABLES WITH READ LOCK"),
            (State::Locked, Sqlite) => self.lock("BEGIN IMMEDIATE"),
            (State::Locked, _) => self.lock("BEGIN; LOCK TABLE ringhold_items"),
            (State::Stuck, MariaDb | MySql) => {
                self.tell("GRANT TRIGGER ON cache.* TO app; CREATE DEFINER = app TRIGGER stuck \
                     BEFORE INSERT ON ringhold_items FOR EACH ROW SET @slept = SLEEP(600)");
            }
            (State::Stuck, _) => self.tell(
                "CREATE FUNCTION stuck() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(600); RETURN NEW; END' LANGUAGE plpgsql; \
                 CREATE TRIGGER stuck BEFORE INSERT ON ringhold_items FOR EACH ROW EXECUTE PROCEDURE stuck()",
            ),
            (State::Full, Redis) => self.tell("CONFIG SET maxmemory 1"),
            // The test's own writes fill it.
            (State::Full, Memcached) => {}
            // MariaDB itself may not survive a full disk, so its table gets a size limit instead.
            (State::Full, MariaDb) => self.tell("ALTER TABLE ringhold_items ENGINE = MyISAM MAX_ROWS = 1 AVG_ROW_LENGTH = 1"),
            (State::Full, _) => drop(io::copy(&mut io::repeat(1), &mut fs::File::create(self.ballast()).unwrap())),
            (State::ReadOnly, Redis) => self.tell(&format!("REPLICAOF 127.0.0.1 {}", free_address().port())),
            (State::ReadOnly, MariaDb | MySql) => self.tell("SET GLOBAL read_only = 1"),
            (State::ReadOnly, Files) => shell(&self.data(), r#"mount -o remount,ro "$PWD""#),
            // A file system cannot be remounted while the database is open.
            (State::ReadOnly, Sqlite) => shell(&self.data(), "chattr +i db db-wal"),
            (State::ReadOnly, _) => self.tell("ALTER SYSTEM SET default_transaction_read_only = on; SELECT pg_reload_conf()"),
            (State::Emptied, Redis) => self.tell("FLUSHALL"),
            (State::Emptied, Memcached) => self.tell("flush_all"),
            (State::Emptied, Sqlite | Files) => fs::rename(self.data(), self.folder.path().join("gone")).unwrap(),
            (State::Emptied, _) => self.tell("DROP TABLE ringhold_items"),
            (State::SetBack, Files) => shell(self.folder.path(), "cp -r snapshot/. data"),
            (State::SetBack, kind) => {
                if kind != Redis {
                    self.tell("BEGIN;\nDELETE FROM ringhold_items;\nINSERT INTO ringhold_items SELECT * FROM saved;\nCOMMIT");
                }
                if matches!(kind, MariaDb | MySql) {
                    // These servers give their start in whole seconds, so a shorter run looks like the next one.
                    let uptime = || self.ask("SHOW GLOBAL STATUS LIKE 'Uptime'").split_whitespace().last()?.parse().ok();
                    wait::until("three seconds of uptime", async || uptime().filter(|seconds: &u64| *seconds >= 3)).await;
                }
                if kind != Sqlite {
                    self.stop();
                    self.leave(State::Down).await;
                }
            }
        }
    }

    pub async fn leave(&mut self, state: State) {
        match (state, self.kind) {
            (State::Down, _) => {
                self.server.as_mut().unwrap().restart().await;
                self.is_down = false;
            }
            (State::Slow, _) => self.network.heal(),
            (State::Locked, Redis) => self.tell("CLIENT UNPAUSE"),
            (State::Locked, _) => assert!(self.locker.take().unwrap().wait().unwrap().success()),
            // These time out if a statement that was given up still holds its lock on the table.
            (State::Stuck, MariaDb | MySql) => self.tell("SET lock_wait_timeout = 30; DROP TRIGGER stuck"),
            (State::Stuck, _) => self.tell("SET lock_timeout = '30s'; DROP TRIGGER stuck ON ringhold_items"),
            (State::Full, Redis) => self.tell("CONFIG SET maxmemory 0"),
            (State::Full, Memcached) => self.tell("cache_memlimit 64"),
            (State::Full, MariaDb) => self.tell("ALTER TABLE ringhold_items ENGINE = InnoDB"),
            (State::Full, _) => fs::remove_file(self.ballast()).unwrap(),
            (State::ReadOnly, Redis) => self.tell("REPLICAOF NO ONE"),
            (State::ReadOnly, MariaDb | MySql) => self.tell("SET GLOBAL read_only = 0"),
            (State::ReadOnly, Files) => shell(&self.data(), r#"mount -o remount,rw "$PWD""#),
            (State::ReadOnly, Sqlite) => shell(&self.data(), "chattr -i db db-wal"),
            (State::ReadOnly, _) => self.tell("ALTER SYSTEM RESET ALL; SELECT pg_reload_conf()"),
            (State::Emptied, Redis | Memcached) | (State::SetBack, _) => {}
            (State::Emptied, Sqlite | Files) => {
                wait::until("the disk to have a ledger again", async || self.data_contains("floors").then_some(()))
                    .await;
            }
            (State::Emptied, MariaDb | MySql) => self.tell("GRANT CREATE ON cache.* TO app"),
            (State::Emptied, _) => self.tell("GRANT CREATE ON SCHEMA public TO app"),
        }
    }

    /// Takes the snapshot to which [`State::SetBack`] returns.
    pub fn save(&self) {
        match self.kind {
            Redis => self.tell("SAVE"),
            Files => shell(self.folder.path(), "mkdir snapshot && cp -r data/?? snapshot"),
            _ => self.tell("CREATE TABLE saved AS SELECT * FROM ringhold_items"),
        }
    }

    pub async fn has_outdated_rows(&self) -> bool {
        match self.kind {
            Files => self.data_contains(OUTDATED),
            Sqlite => self.ask("SELECT body FROM ringhold_items").contains(OUTDATED),
            _ => {
                let keys = ["read", "overwritten", "deleted"].map(|name| key("default", name));
                let Ok(bodies) = self.server().driver().get(&keys).await else { return true };
                bodies.iter().flatten().any(|body| String::from_utf8_lossy(body).contains(OUTDATED))
            }
        }
    }

    /// Asserts that the server counts no more connections of the node than the manual names.
    pub fn check_connections(&self) {
        // These servers also count the connection that asks.
        let others = |command, field| {
            self.ask(command).lines().find_map(|line| line.strip_prefix(field)?.parse::<usize>().ok()).unwrap() - 1
        };
        let rows = |source| self.ask(&format!("SELECT count(*) FROM {source}")).trim().parse().unwrap();
        let (count, max) = match self.kind {
            _ if self.is_down || self.kind.is_local() => return,
            // A connection that was replaced stays open until its last call ends.
            Redis => (others("INFO clients", "connected_clients:"), 4),
            Memcached => (others("stats", "STAT curr_connections "), 16),
            MariaDb | MySql => (self.ask("SHOW PROCESSLIST").matches("\tapp\t").count(), 8),
            _ => (rows("pg_stat_activity WHERE usename = 'app'"), 8),
        };
        assert!(count <= max, "the server counts {count} connections");
    }

    /// Asserts that another client of the pooler gets none of the node's settings.
    pub fn check_pooled_settings(&self) {
        if let Some(pooler) = &self.pooler {
            let sql = "SELECT count(*) FROM pg_settings WHERE name LIKE '%timeout' AND source IN ('session', 'client')";
            assert_eq!(output(send(pooler.psql(), sql)).trim(), "0");
        }
    }

    fn server(&self) -> &Server {
        self.server.as_ref().unwrap()
    }

    fn stop(&mut self) {
        self.server.as_mut().unwrap().kill();
        self.is_down = true;
    }

    fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    fn data_contains(&self, text: &str) -> bool {
        Command::new("grep").args(["-rqsF", text]).arg(self.data()).status().unwrap().success()
    }

    fn ballast(&self) -> PathBuf {
        self.disk.as_ref().unwrap().0.join("ballast")
    }

    fn lock(&mut self, statement: &str) {
        let (mut locker, mut line) = (send(self.client(), &format!("{statement};\nSELECT 1")), String::new());
        BufReader::new(locker.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "1\n");
        self.locker = Some(locker);
    }

    fn tell(&self, command: &str) {
        let reply = self.ask(command);
        assert!(self.kind.backend() == "database" || reply.ends_with("OK\r\n"), "{command}: {reply}");
    }

    /// Runs a command as the administrator.
    fn ask(&self, command: &str) -> String {
        match self.kind {
            Redis | Memcached => self.server().ask(&format!("{command}\r\n")).unwrap(),
            _ => output(send(self.client(), command)),
        }
    }

    fn client(&self) -> Command {
        match self.kind {
            MariaDb | MySql => self.server().mysql_client(),
            Sqlite => {
                let mut python = Command::new("python3");
                python.args(["-c", SQLITE_SHELL]).arg(self.data().join("db"));
                python
            }
            _ => self.server().psql(),
        }
    }
}

fn send(mut client: Command, sql: &str) -> Child {
    let mut client = client.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    writeln!(client.stdin.as_mut().unwrap(), "{sql};").unwrap();
    client
}

fn output(client: Child) -> String {
    let output = client.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn shell(folder: &Path, script: &str) {
    assert!(Command::new("sh").args(["-c", script]).current_dir(folder).status().unwrap().success(), "{script}");
}
