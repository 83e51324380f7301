/** The `Platform` of a real process. */
import { randomBytes } from 'node:crypto'
import { NetworkError } from '../network.ts'
import type { Platform } from '../platform.ts'
import { seededRandom } from '../random.ts'
import { createNodeClock } from './clock.ts'
import { createNodeCrypto } from './crypto.ts'
import { createNodeDisk } from './disk.ts'
import { createNodeFiles } from './files.ts'
import { createNodeLog, type LogLevel } from './log.ts'
import { createNodeMetrics } from './metrics.ts'
import { createNodeNetwork } from './network/index.ts'
import { measureProcess } from './process-metrics.ts'
import { createNodeProcesses } from './processes.ts'
import type { Log } from '../log.ts'

/** The exit code after a bug or an unrecoverable error. */
export const exitCodeFatal = 70

type LogChoice = { readonly component: string; readonly logLevel?: LogLevel } | { readonly log: Log }

/** By default, `fatal` logs the error and exits with 70: a process in an unknown state must not continue. */
export function createNodePlatform(
  options: LogChoice & { readonly fatal?: (error: Error) => void },
): Platform {
  const log =
    'log' in options
      ? options.log
      : createNodeLog({ component: options.component, level: options.logLevel ?? 'info' })
  const fatal =
    options.fatal ??
    ((error: Error) => {
      log.error('fatal error, exiting', { error })
      // A command has no log, so it prints the error.
      if ('logLevel' in options && options.logLevel === 'silent')
        process.stderr.write(`fatal error, exiting: ${error.stack}\n`)
      process.exit(exitCodeFatal)
    })
  const metrics = createNodeMetrics()
  measureProcess(metrics)
  return {
    clock: createNodeClock(),
    random: seededRandom(randomBytes(8).readBigUInt64LE()),
    crypto: createNodeCrypto(),
    disk: createNodeDisk(),
    files: createNodeFiles(),
    // A relayed response breaks whenever its source goes down, which is no fault of this process.
    network: createNodeNetwork((error) =>
      log[error instanceof NetworkError ? 'warn' : 'error']('a request handler failed', { error }),
    ),
    processes: createNodeProcesses(),
    log,
    metrics,
    fatal,
  }
}

/** Makes unhandled errors fatal. Call it once, from the process's entry point. */
export function installFatalHandlers(fatal: (error: Error) => void): void {
  const onError = (reason: unknown) => fatal(reason instanceof Error ? reason : new Error(String(reason)))
  process.on('uncaughtException', onError)
  process.on('unhandledRejection', onError)
}
