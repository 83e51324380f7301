/** Flags shared by all components, and parsers for common flag values. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { CliError } from './cli-error.ts'
import type { Address, PortRange } from '../platform/network.ts'
import type { LogLevel } from '../platform/node/log.ts'
import { parseDuration } from '../platform/encoding/duration.ts'
import { integer } from './integer-flag.ts'
import { messageOf } from '../platform/assert.ts'

export interface ComponentFlags {
  readonly healthzBindAddress?: Address
  readonly metricsBindAddress?: Address
  readonly profiling?: boolean
  readonly metricsClients?: readonly string[]
  readonly profilingTokenFile?: string
  readonly faultTokenFile?: string
  readonly tunnelSocket?: string
  readonly tunnelCidrs?: readonly string[]
  readonly sourcePorts?: PortRange
  readonly logLevel: LogLevel
}

export function addComponentFlags(command: Command): Command {
  return command
    .option(
      '--metrics-bind-address <ip:port>',
      'additional address that serves only /metrics, without authentication',
      parseAddress,
    )
    .option('--profiling [bool]', 'accepted for compatibility; pprof is never served', parseBoolean)
    .option('-v, --v <level>', 'log verbosity; 4 or more selects --log-level=debug', parseVerbosity)
    .on(
      'option:v',
      (text: string) => parseVerbosity(text) >= 4 && command.setOptionValue('logLevel', 'debug'),
    )
    .option(
      '--healthz-bind-address <ip:port>',
      'address for /healthz, /readyz, /metrics and /status over plain HTTP',
      parseAddress,
    )
    .option(
      '--metrics-clients <ip,…>',
      'client addresses that may read /metrics and /status on that address (default: all)',
      (text: string) => text.split(','),
    )
    .option(
      '--profiling-token-file <file>',
      'enable POST /profile on the health address for this bearer token',
    )
    .option('--fault-token-file <file>', 'enable fault injection on the health address for this bearer token')
    .addOption(new Option('--tunnel-socket <path>', 'the socket of `skedia tunnel`').hideHelp())
    .addOption(
      new Option('--tunnel-cidrs <cidr,…>', 'destinations to reach through it')
        .argParser((text) => text.split(','))
        .hideHelp(),
    )
    .addOption(
      new Option('--source-ports <first-last>', 'ports to dial nodes and pods from')
        .argParser(parsePortRange)
        .hideHelp(),
    )
    .addOption(
      new Option('--log-level <level>', 'minimum level to log')
        .choices(['debug', 'info', 'warn', 'error'])
        .default('info'),
    )
}

function parsePortRange(text: string): PortRange {
  const [from = '', to = ''] = text.split('-')
  const first = integer(1, 65_535)(from)
  return { first, last: integer(first, 65_535)(to) }
}

/** `127.0.0.1:2379` or `[::1]:2379`. */
export function parseAddress(text: string): Address {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d+)$/.exec(text)
  const port = Number(match?.[3])
  if (match === null || port > 65_535) throw new InvalidArgumentError('expected <ip>:<port>.')
  return { host: match[1] ?? match[2] ?? '', port }
}

/** Accepts the same values as Go's strconv.ParseBool. */
export function parseBoolean(text: string): boolean {
  if (['true', '1', 't', 'T', 'TRUE', 'True'].includes(text)) return true
  if (['false', '0', 'f', 'F', 'FALSE', 'False'].includes(text)) return false
  throw new InvalidArgumentError('expected true or false.')
}

/** Parses a TCP port; 0 selects a free one. */
export const parsePort = integer(0, 65_535)

/** The error for an invalid apiserver flag. */
export function invalidFlag(flag: string, found: string): CliError {
  return new CliError({
    code: 'E_COMPONENT',
    message: `cannot use ${flag}`,
    found,
    fixes: [{ command: 'skedia apiserver --help', why: 'list all flags' }],
  })
}

/** Calls `read` and wraps any error in a CliError that names the flag. */
export function parseFlagValue<T>(flag: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw error instanceof CliError ? error : invalidFlag(flag, messageOf(error))
  }
}

/** Parses a non-negative Go duration into milliseconds. */
export function parseDurationFlag(text: string): number {
  const ms = parseDuration(text)
  if (ms === undefined || ms < 0)
    throw new InvalidArgumentError('expected a duration such as 500ms, 15s or 1m30s.')
  return ms
}

function parseVerbosity(text: string): number {
  return integer(0)(text.replace(/^=/, ''))
}
