/** Implements `Log` with pino, as JSON lines on standard output. */
import { fstatSync } from 'node:fs'
import { type Logger, pino } from 'pino'
import type { Log } from '../log.ts'
import { fileDestination } from './log-destination.ts'

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent'

function wrap(logger: Logger): Log {
  return {
    child: (fields) => wrap(logger.child(fields)),
    debug: (message, fields) => logger.debug(fields ?? {}, message),
    info: (message, fields) => logger.info(fields ?? {}, message),
    warn: (message, fields) => logger.warn(fields ?? {}, message),
    error: (message, fields) => logger.error(fields ?? {}, message),
  }
}

/** A pipe or terminal is written synchronously, so that no line is lost if the process is killed. */
export function createNodeLog(options: { readonly component: string; readonly level: LogLevel }): Log {
  const destination = fstatSync(1).isFile()
    ? fileDestination(1, (lines) =>
        log.warn('the log could not be written for a while', { lostLines: lines }),
      )
    : pino.destination({ dest: 1, sync: true })
  const log: Log = wrap(
    pino(
      {
        level: options.level,
        base: { component: options.component, pid: process.pid },
        timestamp: pino.stdTimeFunctions.isoTime,
        formatters: { level: (label) => ({ level: label }) },
        serializers: { error: pino.stdSerializers.err },
      },
      destination,
    ),
  )
  return log
}
