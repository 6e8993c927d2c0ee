/** How long to wait for Docker and for commands in containers, in milliseconds. */
export const timeLimits = {
  /** One request to the Engine, such as the start of an exec. */
  request: 60_000,
  /** An Engine that has stopped answering while a command runs. A short stall must not cost hours of work. */
  silentEngine: 5 * 60_000,
  /** A command whose duration does not depend on the database's size. This is the default. */
  command: 5 * 60_000,
  /** Work that grows with the number of tables or with the memory, such as a dump of the schema or a restart. */
  maintenance: 12 * 3_600_000,
  /** Work that grows with the data runs for as long as the Engine answers. */
  data: Infinity,
} as const;

/** Long enough for a fast shutdown to flush every dirty buffer. A server that is killed earlier needs crash recovery. */
export const stopTimeoutSeconds = 120;
