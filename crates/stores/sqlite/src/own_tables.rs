//! Changes tables outside of the numbered migrations, see [`queuebox_sql::own_tables`] and [`shared_tables`].

use queuebox_core::{
    Fault,
    ports::schema::{Migrated, Schema as _},
};
use queuebox_sql::{migrations::accepting_shared_tables, own_tables, shared_tables, statement};
use sqlx::SqliteConnection;

use crate::{CATALOG, SqliteStore, classify};

impl SqliteStore {
    pub(crate) async fn own_table_statements(&self, connection: &mut SqliteConnection) -> Result<Vec<String>, Fault> {
        let names = self.names();
        let actual = self.read_schema(connection).await.map_err(|error| classify(&error))?;
        let render = |sql: &str| {
            let sql = accepting_shared_tables(&names.with_own_indexes(sql), "CREATE TABLE IF NOT EXISTS {1}");
            names.render(&sql, &[]).trim().to_owned()
        };
        let templates = own_tables::creation(&CATALOG, names, |table| actual.has(table))?;
        // Another Relay may have migrated the tables that all of them share.
        Ok(templates.into_iter().filter(|sql| !actual.has_addition(names, sql)).map(render).collect())
    }

    pub(crate) async fn create_own_tables(&self) -> Result<Migrated, Fault> {
        let mut session = self.write(None).await?;
        let statements = self.own_table_statements(session.connection()).await?;
        execute(session.connection(), &statements).await?;
        session.commit().await?;
        Ok(own_tables::migrated(&CATALOG, !statements.is_empty(), self.check().await?.version))
    }

    pub(crate) async fn shared_table_statements(
        &self,
        connection: &mut SqliteConnection,
    ) -> Result<Vec<String>, Fault> {
        let actual = self.read_schema(connection).await.map_err(|error| classify(&error))?;
        let templates = shared_tables::updates(&CATALOG, &actual, self.names());
        Ok(templates.into_iter().map(|sql| self.names().render(sql, &[]).trim().to_owned()).collect())
    }

    pub(crate) async fn update_shared_tables(&self) -> Result<(), Fault> {
        let mut session = self.write(None).await?;
        let statements = self.shared_table_statements(session.connection()).await?;
        execute(session.connection(), &statements).await?;
        session.commit().await
    }
}

async fn execute(connection: &mut SqliteConnection, statements: &[String]) -> Result<(), Fault> {
    for sql in statements {
        sqlx::query(statement(sql.as_str())).execute(&mut *connection).await.map_err(|error| classify(&error))?;
    }
    Ok(())
}
