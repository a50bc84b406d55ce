//! Builds the SQL statements. Their text depends only on the number and shape of the rows; all data is passed as bound
//! parameters.

use bytes::Bytes;
use sqlx::{Any, AssertSqlSafe, any::AnyArguments, query, query::Query};
use xxhash_rust::xxh3::xxh3_128;

use super::dialect::Dialect;
use crate::{
    clock::Clock,
    driver::DeleteIf,
    row::{Row, RowKey, Stamp},
};

/// A row's primary key: the hash of its namespace, followed by the hash of its key. Keys of any length thus fit into
/// the index, and a namespace's rows are adjacent.
pub(super) type Id = [u8; 32];

#[derive(Debug)]
pub(super) struct Statement {
    dialect: Dialect,
    pub(super) text: String,
    pub(super) values: Vec<Value>,
    /// The number of rows for which SQLite runs the text, each with its part of `values`. It is 0 if the text covers them all.
    pub(super) runs: usize,
}

#[derive(Debug)]
pub(super) enum Value {
    Bytes(Bytes),
    Id(Id),
    Text(String),
    Number(i64),
}

pub(super) fn id(key: &RowKey) -> Id {
    id_of(&key.namespace, xxh3_128(key.key.as_bytes()))
}

pub(super) fn id_of(namespace: &str, hash: u128) -> Id {
    let mut id = [0; 32];
    id[..16].copy_from_slice(&xxh3_128(namespace.as_bytes()).to_be_bytes());
    id[16..].copy_from_slice(&hash.to_be_bytes());
    id
}

impl Statement {
    /// Selects `id, body` of the given rows that have not expired.
    pub(super) fn get(dialect: Dialect, clock: &Clock, ids: &[Id]) -> Self {
        let mut get = Self::new(dialect, "SELECT id, body FROM ringhold_items WHERE id IN (");
        get.ids(ids);
        get.text(") AND expires_at NOT BETWEEN 1 AND ").now(clock);
        get
    }

    /// Selects `id, stamp` of the given rows.
    pub(super) fn stamps(dialect: Dialect, ids: &[Id]) -> Self {
        let mut get = Self::new(dialect, "SELECT id, stamp FROM ringhold_items WHERE id IN (");
        get.ids(ids);
        get.text(")");
        get
    }

    /// Upserts each row unless a newer one of the same cluster exists. Except in MySQL, the statement yields the `id` of each
    /// stored row.
    pub(super) fn put(dialect: Dialect, clock: &Clock, rows: &[(Id, &Row)]) -> Self {
        let mut put =
            Self::new(dialect, "INSERT INTO ringhold_items (id, namespace, item_key, stamp, expires_at, body) VALUES ");
        let names = |id: &Id, Row { key, stamp, .. }: &Row| {
            let text = |text: &str| Value::Text(text.into());
            [Value::Id(*id), text(&key.namespace), text(&key.key), Value::Text(stamp.to_text())]
        };
        // `expires_at` is the current time plus the TTL. Zero means that the row never expires.
        let Some(now) = dialect.now_ms() else {
            // SQLite has no round trips to save, so repeating one prepared statement is cheaper than parsing a long one.
            put.text("(?, ?, ?, ?, ?, ?)").text(UPSERT).runs = rows.len();
            for (id, row) in rows {
                put.values.extend(names(id, row));
                put.values.push(millis(row.ttl_ms.map_or(0, |ttl_ms| clock.expiry_ms(ttl_ms))));
                put.values.push(Value::Bytes(row.body.clone()));
            }
            return put;
        };
        put.separated(rows, ", ", |put, (id, row)| {
            put.text("(");
            names(id, row).into_iter().for_each(|name| _ = put.value(name).text(", "));
            match row.ttl_ms {
                Some(ttl_ms) => put.text(now).text(" + ").value(millis(ttl_ms)),
                None => put.text("0"),
            };
            put.text(", ").value(Value::Bytes(row.body.clone())).text(")");
        });
        match dialect.has_returning() {
            true => put.text(UPSERT).text(" RETURNING id"),
            false => put.text(UPSERT_OF_MYSQL),
        };
        put
    }

    /// Deletes each row whose stamp meets the condition. With `RETURNING`, the statement yields the `id` of
    /// each deleted row.
    pub(super) fn delete(dialect: Dialect, rows: &[(Id, Stamp)], condition: DeleteIf) -> Self {
        let mut delete = Self::new(dialect, "DELETE FROM ringhold_items WHERE ");
        delete.matching(rows, condition);
        if dialect.has_returning() {
            delete.text(" RETURNING id");
        }
        delete
    }

    /// Selects the `id` of each row that [`Self::delete`] would remove.
    pub(super) fn deletable(dialect: Dialect, rows: &[(Id, Stamp)], condition: DeleteIf) -> Self {
        let mut get = Self::new(dialect, "SELECT id FROM ringhold_items WHERE ");
        get.matching(rows, condition);
        get
    }

    /// Selects `id, item_key, stamp, expires_at`, the current time and `namespace` for one page of the rows of one
    /// namespace or of all, ordered by id.
    pub(super) fn page(
        dialect: Dialect,
        clock: &Clock,
        namespace: Option<&str>,
        after: Option<Id>,
        rows_max: usize,
    ) -> Self {
        let mut page = Self::new(dialect, "SELECT id, item_key, stamp, expires_at, ");
        page.now(clock).text(", namespace FROM ringhold_items WHERE id ");
        let first = namespace.map_or([0; 32], |namespace| id_of(namespace, 0));
        // The first page uses `>=`, so that it includes a key whose hash is zero.
        page.text(if after.is_some() { "> " } else { ">= " }).value(Value::Id(after.unwrap_or(first)));
        if let Some(namespace) = namespace {
            page.text(" AND id <= ").value(Value::Id(id_of(namespace, u128::MAX)));
        }
        page.text(" ORDER BY id LIMIT ").value(Value::Number(i64::try_from(rows_max).unwrap_or(i64::MAX)));
        page
    }

    /// Deletes a row of SQLite unless it has been overwritten. `stamp` need not be valid.
    pub(super) fn delete_damaged(id: Id, stamp: &str) -> Self {
        let mut delete = Self::new(Dialect::Sqlite, "DELETE FROM ringhold_items WHERE id = ");
        delete.value(Value::Id(id)).text(" AND stamp = ").value(Value::Text(stamp.into()));
        delete
    }

    /// Makes each kind of write without matching a row. This fails if the table is locked or read-only.
    pub(super) fn empty_writes(dialect: Dialect) -> Self {
        let writes = "INSERT INTO ringhold_items (id, namespace, item_key, stamp, expires_at, body) \
            SELECT id, namespace, item_key, stamp, expires_at, body FROM ringhold_items WHERE 1 = 0; \
            UPDATE ringhold_items SET expires_at = 0 WHERE 1 = 0; \
            DELETE FROM ringhold_items WHERE 1 = 0";
        match dialect {
            // The rollback keeps the statements out of the binary log.
            Dialect::MySql => Self::new(dialect, &format!("BEGIN; {writes}; ROLLBACK")),
            _ => Self::new(dialect, writes),
        }
    }

    /// Returns the text if it has no parameters. It then need not be prepared, and may hold several statements.
    pub(super) fn as_script(&self) -> Option<&str> {
        self.values.is_empty().then_some(self.text.as_str())
    }

    /// Returns an upper estimate of the statement's size on the wire, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let value = |value: &Value| match value {
            Value::Bytes(bytes) => bytes.len(),
            Value::Text(text) => text.len(),
            Value::Id(id) => id.len(),
            Value::Number(_) => 8,
        };
        let values: usize = self.values.iter().map(|own| value(own) + VALUE_BYTES).sum();
        (self.text.len() + values) as u64
    }

    /// Converts the statement into a query whose text starts with the comment `tag`.
    pub(super) fn query(mut self, tag: &str) -> Query<'static, Any, AnyArguments> {
        self.text.insert_str(0, tag);
        // Only single-row statements are cached, because the text of a larger one rarely repeats.
        let is_common = self.values.len() <= VALUES_OF_ONE_ROW_MAX;
        let query = query(AssertSqlSafe(self.text)).persistent(is_common);
        self.values.into_iter().fold(query, |query, value| match value {
            Value::Bytes(bytes) => query.bind(&*bytes),
            Value::Id(id) => query.bind(id.to_vec()),
            Value::Text(text) => query.bind(text),
            Value::Number(number) => query.bind(number),
        })
    }

    pub(super) fn new(dialect: Dialect, text: &str) -> Self {
        Self { dialect, text: text.to_owned(), values: Vec::new(), runs: 0 }
    }

    fn text(&mut self, text: &str) -> &mut Self {
        self.text.push_str(text);
        self
    }

    fn value(&mut self, value: Value) -> &mut Self {
        self.values.push(value);
        self.text.push_str(&self.dialect.placeholder(self.values.len()));
        self
    }

    /// Appends the time up to which rows have expired.
    fn now(&mut self, clock: &Clock) -> &mut Self {
        match self.dialect.now_ms() {
            Some(now) => self.text(now),
            None => self.text("CAST(").value(millis(clock.passed_ms())).text(" AS INTEGER)"),
        }
    }

    fn ids(&mut self, ids: &[Id]) {
        self.separated(ids, ", ", |list, id| {
            list.value(Value::Id(*id));
        });
    }

    fn separated<T>(&mut self, items: &[T], separator: &str, each: impl Fn(&mut Self, &T)) {
        for (at, item) in items.iter().enumerate() {
            if at > 0 {
                self.text(separator);
            }
            each(self, item);
        }
    }

    /// Appends an expression that matches each row whose stamp meets the condition.
    ///
    /// Stamps are compared as hexadecimal text that starts with the cluster's id. `g` sorts after every hexadecimal
    /// digit, so the cluster's newer stamps are those between the given stamp and `<cluster id>g`.
    fn matching(&mut self, rows: &[(Id, Stamp)], condition: DeleteIf) {
        self.separated(rows, " OR ", |delete, (id, stamp)| {
            delete.text("(id = ").value(Value::Id(*id));
            if condition == DeleteIf::Unchanged {
                delete.text(" AND stamp = ").value(Value::Text(stamp.to_text())).text(")");
                return;
            }
            delete.text(" AND NOT (stamp > ").value(Value::Text(stamp.to_text()));
            delete.text(" AND stamp < ").value(Value::Text(format!("{:016x}g", stamp.cluster.0))).text("))");
        });
    }
}

fn millis(ms: u64) -> Value {
    Value::Number(i64::try_from(ms).unwrap_or(i64::MAX / 2))
}

/// Estimated protocol overhead of one bound parameter, in bytes.
const VALUE_BYTES: usize = 16;

/// Upper bound on the number of parameters in a single-row statement.
const VALUES_OF_ONE_ROW_MAX: usize = 6;

/// The upsert clause of SQLite and PostgreSQL. The first 16 digits of a stamp are the cluster's id.
const UPSERT: &str = " ON CONFLICT (id) DO UPDATE SET stamp = excluded.stamp, \
    expires_at = excluded.expires_at, body = excluded.body \
    WHERE substr(ringhold_items.stamp, 1, 16) <> substr(excluded.stamp, 1, 16) OR ringhold_items.stamp <= excluded.stamp";

/// The upsert clause of MySQL. MySQL assigns columns in order and sees its own assignments, so `stamp`, which the
/// conditions read, is set last.
const UPSERT_OF_MYSQL: &str = " ON DUPLICATE KEY UPDATE \
    body = IF(LEFT(stamp, 16) <> LEFT(VALUES(stamp), 16) OR stamp <= VALUES(stamp), VALUES(body), body), \
    expires_at = IF(LEFT(stamp, 16) <> LEFT(VALUES(stamp), 16) OR stamp <= VALUES(stamp), VALUES(expires_at), expires_at), \
    stamp = IF(LEFT(stamp, 16) <> LEFT(VALUES(stamp), 16) OR stamp <= VALUES(stamp), VALUES(stamp), stamp)";
