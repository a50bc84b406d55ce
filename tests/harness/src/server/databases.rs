//! Starts PostgreSQL, PgBouncer, MariaDB and MySQL servers, each in a new data folder and as its package's system user.

use std::{
    fs,
    os::unix::fs::chown,
    path::{Path, PathBuf},
    process::Command,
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
        let done = self.psql().args(["-c", statement]).output();
        assert!(done.as_ref().is_ok_and(|output| output.status.success()), "{done:?}");
    }

    /// Returns a client that connects as the PostgreSQL superuser and prints only values.
    pub fn psql(&self) -> Command {
        let mut psql = Command::new(postgres_program("psql"));
        psql.args(["-XqAt", "-v", "ON_ERROR_STOP=1", "-d", &format!("postgres://postgres@{}/postgres", self.address)]);
        psql
    }

    /// Starts a PgBouncer that connects to this server as `user`, with the manual's settings and the lines `more`.
    pub async fn pgbouncer(&self, user: &str, more: &str) -> Self {
        let mut pooler = Self::new("pgbouncer");
        pooler.own("postgres");
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={} user={user}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {}\nunix_socket_dir =\nauth_type = any\nignore_startup_parameters = extra_float_digits\n{more}\n",
            self.address.port(),
            pooler.address.port()
        );
        fs::write(pooler.folder.path().join("pgbouncer.ini"), settings).expect("written");
        pooler.arguments(&["pgbouncer.ini"]);
        pooler.settings =
            database_at(format!("postgres://{user}@{}/postgres?statement-cache-capacity=0", pooler.address));
        pooler.restart().await;
        pooler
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
        server.arguments(&["--no-defaults", small]);
        server.serve_mysql(more).await;
        server
    }

    /// Starts an empty MySQL server from the folder of programs that `RINGHOLD_MYSQL_BIN` names.
    pub async fn mysql() -> Self {
        let folder = std::env::var_os("RINGHOLD_MYSQL_BIN").expect("RINGHOLD_MYSQL_BIN names the folder of mysqld");
        let mut server = Self::new(Path::new(&folder).join("mysqld"));
        // MySQL requires `--user` when it runs as root, and ignores it otherwise.
        let common = ["--no-defaults", "--user=root", "--innodb-redo-log-capacity=16M", "--performance-schema=OFF"];
        let data = format!("--datadir={}/data", server.folder.path().display());
        server.make(&server.program, &[&common[..], &["--initialize-insecure", &data]].concat());
        server.arguments(&common);
        server.serve_mysql(&["--mysqlx=OFF", "--skip-log-bin"]).await;
        server
    }

    /// Returns a client that connects to MariaDB or MySQL as `root` and prints only values.
    pub fn mysql_client(&self) -> Command {
        let name = if self.program.ends_with("mysqld") { "mysql" } else { "mariadb" };
        let mut client = Command::new(self.program.with_file_name(name));
        client.args(["--no-defaults", "-NBn", "-uroot", "-Dcache", "-S"]).arg(self.folder.path().join("socket"));
        client
    }

    async fn serve_mysql(&mut self, more: &[&str]) {
        let begin = "CREATE DATABASE IF NOT EXISTS cache;\n\
            CREATE USER IF NOT EXISTS ringhold@'%' IDENTIFIED BY 's3cret';\n\
            GRANT ALL ON cache.* TO ringhold@'%';\n";
        fs::write(self.folder.path().join("begin.sql"), begin).expect("written");
        let folder = self.folder.path().display().to_string();
        let port = format!("--port={}", self.address.port());
        self.arguments(&[&format!("--datadir={folder}/data"), &port, "--bind-address=127.0.0.1"]);
        self.arguments(&[&format!("--socket={folder}/socket"), &format!("--init-file={folder}/begin.sql")]);
        // With a flush setting of 2, MariaDB loses nothing when it is killed, but does not wait for the disk as it does
        // with 1.
        self.arguments(&["--skip-name-resolve", "--innodb-flush-log-at-trx-commit=2", "--max-allowed-packet=2M"]);
        self.arguments(more);
        self.settings = database_at(format!("mysql://ringhold:s3cret@{}/cache", self.address));
        self.restart().await;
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
