/**
 * User-facing errors: what failed, what was found, commands that fix it, and a stable code. A test checks
 * that `docs/errors.md` has a section for each code.
 */
import { messageOf } from '../platform/assert.ts'

/**
 * Stable exit codes, following sysexits(3) where it applies. `failed` includes a consistency violation;
 * `unknown` means that a checker ran out of budget.
 */
export const exitCodes = {
  ok: 0,
  failed: 1,
  unknown: 2,
  usage: 64,
  noQuorum: 69,
  bug: 70,
  cannotCreate: 73,
  timedOut: 75,
  permission: 77,
  interrupted: 130,
} as const

/** Maps each error code to its exit code. */
export const errorCodes = {
  E_USAGE: exitCodes.usage,
  E_NODE_VERSION: exitCodes.usage,
  E_NOT_BUILT: exitCodes.bug,
  E_BUG: exitCodes.bug,
  E_PORT_IN_USE: exitCodes.cannotCreate,
  E_DIR_UNWRITABLE: exitCodes.cannotCreate,
  E_DIR_FOREIGN: exitCodes.cannotCreate,
  E_CLUSTER_FILE: exitCodes.cannotCreate,
  E_ALREADY_RUNNING: exitCodes.cannotCreate,
  E_NOT_RUNNING: exitCodes.failed,
  E_NO_CLUSTER: exitCodes.failed,
  E_NO_PROCESS: exitCodes.usage,
  E_POD: exitCodes.failed,
  E_NO_LEADER: exitCodes.noQuorum,
  E_NO_QUORUM: exitCodes.noQuorum,
  E_NOT_READY: exitCodes.timedOut,
  E_TIMEOUT: exitCodes.timedOut,
  E_PERMISSION: exitCodes.permission,
  E_NETWORK_SETUP: exitCodes.cannotCreate,
  E_DATA: exitCodes.cannotCreate,
  E_DISK_FULL: exitCodes.cannotCreate,
  E_COMPONENT: exitCodes.failed,
  E_APPLICATION: exitCodes.unknown,
  E_CONTROLLER: exitCodes.unknown,
  E_IMAGE: exitCodes.failed,
  E_PROFILE: exitCodes.failed,
  E_SNAPSHOT: exitCodes.failed,
  E_WRITE_LOST: exitCodes.failed,
  E_MEMBERS_FIXED: exitCodes.usage,
  E_MEMBER_REMOVED: exitCodes.failed,
  E_OPERATION: exitCodes.failed,
  E_BACKUP: exitCodes.failed,
  E_UPGRADE: exitCodes.failed,
  E_JOIN: exitCodes.failed,
} as const

/** The name of an error in `docs/errors.md`. */
export type ErrorCode = keyof typeof errorCodes

/** A suggested command and its purpose. */
export interface Fix {
  readonly command: string
  readonly why?: string
}

/** An expected failure, with everything needed to show it to the user. */
export class CliError extends Error {
  readonly code: ErrorCode
  readonly exitCode: number
  /** What was observed. */
  readonly found: string | undefined
  readonly fixes: readonly Fix[]
  constructor(options: {
    readonly code: ErrorCode
    /** What failed. */
    readonly message: string
    readonly found?: string | undefined
    readonly fixes?: readonly Fix[]
    readonly exitCode?: number
    readonly cause?: unknown
  }) {
    super(options.message, { cause: options.cause })
    this.name = 'CliError'
    this.code = options.code
    this.exitCode = options.exitCode ?? errorCodes[options.code]
    this.found = options.found
    this.fixes = options.fixes ?? []
  }
}

/** Ends with a line break. */
export function formatError(error: CliError): string {
  const head = error.found === undefined ? error.message : `${error.message} — ${error.found}`
  const width = Math.max(0, ...error.fixes.map((fix) => fix.command.length))
  const fixes = error.fixes.map((fix, index) => {
    const label = index === 0 ? '  fix    ' : '         '
    return fix.why === undefined
      ? `${label}${fix.command}`
      : `${label}${fix.command.padEnd(width)}   ${fix.why}`
  })
  const code = `  code   ${error.code}    docs/errors.md#${error.code.toLowerCase()}`
  return `${[`✗ ${head}`, ...fixes, code].join('\n')}\n`
}

/** The error as `--json` prints it. */
export function errorObject(error: CliError): Record<string, unknown> {
  return {
    v: 1,
    type: 'error',
    code: error.code,
    message: error.message,
    found: error.found,
    fix: error.fixes,
    exitCode: error.exitCode,
    docs: `docs/errors.md#${error.code.toLowerCase()}`,
  }
}

/** The message of any error on one line, including what a CliError found. */
export function describeError(error: unknown): string {
  return error instanceof CliError && error.found ? `${error.message}: ${error.found}` : messageOf(error)
}
