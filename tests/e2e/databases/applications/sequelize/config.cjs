const { readFileSync } = require("node:fs");

const url = new URL(process.env.DATABASE_URL);
const shared = {
  dialect: "postgres",
  host: url.hostname,
  port: url.port,
  username: url.username,
  password: url.password,
  dialectOptions: { ssl: { ca: readFileSync(url.searchParams.get("sslrootcert")) } },
};
module.exports = { production: { ...shared, database: "app" }, test: { ...shared, database: "app_test" } };
