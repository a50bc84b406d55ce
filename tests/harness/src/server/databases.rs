//! Starts PostgreSQL and MariaDB servers, each in a new data folder and as its package's system user.

use std::{
    fs,
    os::unix::fs::chown,
    path::{Path, PathBuf},
};

use rustix::process::{Signal, getuid};

use super::{Owner, Server, command, database_at};

impl Server {
    /// Starts an empty PostgreSQL server and waits until it responds.
    pub async fn postgres() -> Self {
        let mut server = Self::new(postgres_program("postgres"));
        server.own("postgres");
        server.make(
            &postgres_program("initdb"),
            &["-D", "data", "-U", "postgres", "-A", "trust", "--no-sync", "--locale=C", "-E", "UTF8"],
        );
        let port = server.address.port().to_string();
        // `-F` turns fsync off, which would only slow the tests down: they never lose the OS's page cache.
        server.arguments(&["-D", "data", "-p", &port, "-h", "127.0.0.1", "-k", "", "-F", "-c", "shared_buffers=8MB"]);
        server.settings = database_at(format!("postgres://postgres@{}/postgres", server.address));
        server.stop_signal = Signal::QUIT;
        server.restart().await;
        server
    }

    /// Runs an SQL statement as the PostgreSQL superuser.
    pub fn tell_postgres(&self, statement: &str) {
        let (host, port) = (self.address.ip().to_string(), self.address.port().to_string());
        let arguments = ["-h", &host, "-p", &port, "-U", "postgres", "-v", "ON_ERROR_STOP=1", "-c", statement];
        self.make(&postgres_program("psql"), &arguments);
    }

    /// Starts an empty MariaDB server and waits until it responds.
    pub async fn mariadb() -> Self {
        Self::mariadb_with(&[]).await
    }

    /// Like [`Self::mariadb`], with the extra arguments `more`.
    pub async fn mariadb_with(more: &[&str]) -> Self {
        let mut server = Self::new("mariadbd");
        server.own("mysql");
        let small = "--innodb-log-file-size=8M";
        let as_it_is = "--auth-root-authentication-method=normal";
        server.make(
            Path::new("mariadb-install-db"),
            &["--no-defaults", "--datadir=./data", "--skip-test-db", as_it_is, small],
        );
        let begin = "CREATE DATABASE IF NOT EXISTS cache;\n\
            CREATE USER IF NOT EXISTS ringhold@'%' IDENTIFIED BY 's3cret';\n\
            GRANT ALL ON cache.* TO ringhold@'%';\n";
        fs::write(server.folder.path().join("begin.sql"), begin).expect("written");
        let folder = server.folder.path().display().to_string();
        let port = format!("--port={}", server.address.port());
        server.arguments(&["--no-defaults", &format!("--datadir={folder}/data"), &port, "--bind-address=127.0.0.1"]);
        server.arguments(&[&format!("--socket={folder}/socket"), &format!("--init-file={folder}/begin.sql"), small]);
        // With a flush setting of 2, MariaDB loses nothing when it is killed, but does not wait for the disk as it does
        // with 1.
        server.arguments(&["--skip-name-resolve", "--innodb-flush-log-at-trx-commit=2", "--max-allowed-packet=2M"]);
        server.arguments(more);
        server.settings = database_at(format!("mysql://ringhold:s3cret@{}/cache", server.address));
        server.restart().await;
        server
    }

    /// If the tests run as root, makes `user` own the folder and run the server, because neither database runs as root.
    pub fn own(&mut self, user: &str) {
        if !getuid().is_root() {
            return;
        }
        let users = fs::read_to_string("/etc/passwd").expect("a list of users");
        let line = users.lines().find(|line| line.split(':').next() == Some(user));
        let mut ids =
            line.expect("its package has made the user").split(':').skip(2).map(|id| id.parse().expect("a number"));
        let owner: Owner = (ids.next().expect("a user"), ids.next().expect("a group"));
        chown(self.folder.path(), Some(owner.0), Some(owner.1)).expect("the folder is ours");
        self.owner = Some(owner);
    }

    /// Runs a setup tool in the server's folder, as the server's user.
    fn make(&self, program: &Path, arguments: &[&str]) {
        let done = command(program, self.folder.path(), self.owner).args(arguments).status();
        assert!(done.as_ref().is_ok_and(|status| status.success()), "{}: {done:?}", program.display());
    }
}

/// Returns the path of a PostgreSQL program. Debian installs each version in its own folder, outside `PATH`.
fn postgres_program(name: &str) -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten().map(|entry| entry.path());
    let programs = versions.map(|folder| folder.join("bin").join(name)).filter(|program| program.is_file());
    programs.max().unwrap_or_else(|| name.into())
}
