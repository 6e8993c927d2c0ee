/** A problem that the user can solve. Only its message is shown; any other error is a bug, and shows a stack trace. */
export class UserError extends Error {
  override name = "UserError";
}

/** For `catch`: returns the message of a UserError, and throws any other error again. */
export function userMessage(error: unknown): string {
  if (error instanceof UserError) return error.message;
  throw error;
}

/** A command refuses to begin. A caller that has made changes of its own reports `reason` instead of the message. */
export class Refusal extends UserError {
  readonly reason: string;

  constructor(reason: string) {
    super(`${reason}\nNothing was changed.`);
    this.reason = reason;
  }
}

/** Something that a decision depends on cannot be read. `remedy` says how to read it, and must not destroy data. */
export class Unreadable extends UserError {
  readonly detail: string;
  readonly remedy: string;

  constructor(detail: string, remedy: string) {
    super(`${detail}\nWhat to do: ${remedy}`);
    this.detail = detail;
    this.remedy = remedy;
  }
}
