// Takes into the package what all client libraries share: the SQL statements and the licence.
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";

const sql = new URL("../sql/", import.meta.url);
const read = (dialect) =>
  Object.fromEntries(
    readdirSync(new URL(`${dialect}/`, sql)).filter((file) => file.endsWith(".sql")).map((file) => [
      file.replace(".sql", ""),
      readFileSync(new URL(`${dialect}/${file}`, sql), "utf8").replace(/^--.*\n/gm, ""),
    ]),
  );

for (const dialect of ["postgresql", "sqlite", "mysql", "sqlserver", "testing"]) {
  const text = `// Made by build.js from clients/sql.\nexport default ${JSON.stringify(read(dialect), null, 2)};\n`;
  writeFileSync(new URL(`src/${dialect}.sql.ts`, import.meta.url), text);
}
copyFileSync(new URL("../../LICENSE", import.meta.url), new URL("LICENSE", import.meta.url));
