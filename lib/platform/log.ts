/** The logging interface. Each entry is a plain message with structured fields. */
export interface Log {
  /** A log whose lines carry these fields too. */
  child(fields: Readonly<Record<string, unknown>>): Log
  debug(message: string, fields?: Readonly<Record<string, unknown>>): void
  info(message: string, fields?: Readonly<Record<string, unknown>>): void
  warn(message: string, fields?: Readonly<Record<string, unknown>>): void
  error(message: string, fields?: Readonly<Record<string, unknown>>): void
}

/** Discards all entries. */
export const silentLog: Log = {
  child: () => silentLog,
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
}
