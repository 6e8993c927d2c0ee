import { createHash, createHmac, pbkdf2Sync, randomBytes, timingSafeEqual } from "node:crypto";

/** The form in which PostgreSQL stores a SCRAM-SHA-256 password (RFC 5802; PostgreSQL manual, 51.8 pg_authid). */
export function scramVerifier(password: string, salt: Buffer = randomBytes(16), rounds = 4096): string {
  const salted = pbkdf2Sync(password.normalize("NFKC"), salt, rounds, 32, "sha256");
  const hmac = (text: string) => createHmac("sha256", salted).update(text).digest();
  const storedKey = createHash("sha256").update(hmac("Client Key")).digest("base64");
  return `SCRAM-SHA-256$${rounds}:${salt.toString("base64")}$${storedKey}:${hmac("Server Key").toString("base64")}`;
}

/** Returns `stored` if it matches the password, otherwise a new verifier. */
export const verifierOf = (password: string, stored: string | null): string =>
  matchesVerifier(password, stored) ? stored! : scramVerifier(password);

/** Whether a stored verifier matches the password; false for anything but SCRAM-SHA-256. */
export function matchesVerifier(password: string, stored: string | null): boolean {
  const parts = /^SCRAM-SHA-256\$(\d+):([^$]+)\$/.exec(stored ?? "");
  if (parts === null) return false;
  const expected = Buffer.from(scramVerifier(password, Buffer.from(parts[2]!, "base64"), Number(parts[1])));
  const actual = Buffer.from(stored!);
  return expected.length === actual.length && timingSafeEqual(expected, actual);
}
