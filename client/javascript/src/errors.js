// SPDX-License-Identifier: Apache-2.0
// The class of an error says whether its request was executed.

/** The base of all errors. `code` names the cause, such as LOCKED. */
export class KvError extends Error {
  /** @param {string} code @param {string} text */
  constructor(code, text) {
    super(`${code}: ${text}`);
    this.name = this.constructor.name;
    this.code = code;
    this.text = text;
  }
}
/** The request was executed once or not at all, and may still be executed. */
export class InDoubt extends KvError {}
/** The transaction was executed once, but the gateway no longer has its results. */
export class ResultsLost extends KvError {}
/** A watch has missed changes, so the keys must be read again. */
export class Gap extends KvError {}
/** The request has changed nothing, and never will. */
export class NotExecuted extends KvError {}
/** No gateway could serve the request in time, or its signal was aborted. */
export class Unavailable extends NotExecuted {}
/** A condition or step failed, a procedure refused, or a key is locked. */
export class Conflict extends NotExecuted {
  /** @param {string} code @param {string} text */
  constructor(code, text) {
    super(code, text);
    /** The table with which a procedure has refused, if it has. @type {any} */
    this.value = undefined;
  }
}
/** A procedure has met an error, such as a mistake in its code. */
export class ProcedureError extends NotExecuted {}
/** The lock, lease, leadership or snapshot has ended. */
export class Lost extends NotExecuted {}
/** The password is wrong, or the user lacks the right. */
export class Denied extends NotExecuted {}
/** The request is malformed or too large. */
export class Invalid extends NotExecuted {}
