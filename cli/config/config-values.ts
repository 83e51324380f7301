/** Reads the values of a configuration file, and converts them to the arguments of a flag. Pure. */
import { CommanderError, type Command, type Option } from 'commander'
import { isArray, isObject, type JsonObject } from '../../lib/api/meta/json.ts'

/** A mistake in the file. The message starts with the key. */
export class ConfigError extends Error {}

/** Where the file is, and the user's home. */
export interface PathBase {
  readonly directory: string
  readonly home: string | undefined
}

/** @throws ConfigError if it is no mapping, or has a key that is not `known` */
export function mappingAt(at: string, value: unknown, known?: readonly string[]): JsonObject {
  if (value === undefined || value === null) return {}
  if (!isObject(value)) throw new ConfigError(`${at || 'the file'} must be a mapping of keys to values`)
  const unknown = Object.keys(value).filter((key) => known && !known.includes(key))
  const described = unknown.map((key) => `"${at ? `${at}.` : ''}${key}"${suggestion(key, known ?? [])}`)
  if (unknown.length > 0) throw new ConfigError(`unknown key ${described.join(', ')}`)
  return value
}

/**
 * Requires a string. Other values are not converted to strings, because YAML has already lost the spelling of
 * `1.10`, `007` and `no`.
 * @throws ConfigError
 */
export function configTextAt(at: string, value: unknown): string {
  if (typeof value === 'string') return value
  if (value === null) throw new ConfigError(`${at} has no value`)
  throw new ConfigError(
    `${at} must be a string${isArray(value) || isObject(value) ? '' : '; put it in quotes'}`,
  )
}

/** Empty if no name is similar. */
export function suggestion(name: string, known: readonly string[]): string {
  const plain = (text: string) => text.toLowerCase().replace(/[^a-z]|e?s$/g, '')
  const without = (text: string) => [
    text,
    ...Array.from(text, (_, at) => text.slice(0, at) + text.slice(at + 1)),
  ]
  const near =
    known.find((one) => plain(one) === plain(name)) ??
    known.find((one) => without(plain(one)).some((short) => without(plain(name)).includes(short)))
  return near === undefined ? '' : ` (did you mean ${near}?)`
}

/**
 * The arguments that set `option` to `value`. A list or mapping stands for a repeated or comma-separated
 * flag.
 * @throws ConfigError
 */
export function argumentsFor(at: string, option: Option, value: unknown, base: PathBase): readonly string[] {
  const flag = option.long ?? ''
  if (!option.required && !option.optional) {
    if (typeof value !== 'boolean') throw new ConfigError(`${at} must be true or false`)
    return value === option.negate ? [] : [flag]
  }
  const takesList = option.flags.includes('…')
  const isRepeatable = option.description.includes('repeatable')
  // YAML reads a list as null if all of its entries are commented out.
  if (value === null && (takesList || isRepeatable)) return []
  if (!isArray(value) && !isObject(value)) return [`${flag}=${scalarAt(at, option, value, base)}`]
  const takesMapping = option.flags.includes('=')
  const isAcceptedShape = isObject(value) ? takesMapping : takesList || isRepeatable
  if (!isAcceptedShape)
    throw new ConfigError(`${at} takes ${takesList || isRepeatable ? 'a list' : 'a single value'}`)
  const items = isArray(value)
    ? value.map((item) => scalarAt(at, option, item, base))
    : Object.entries(value).flatMap(([key, one]) =>
        (isArray(one) ? one : [one]).map((item) => `${key}=${scalarAt(`${at}.${key}`, option, item, base)}`),
      )
  return (takesList || items.length === 0 ? [items.join(',')] : items).map((item) => `${flag}=${item}`)
}

export function takesPath({ flags }: Option): boolean {
  return /<(file|path)>/.test(flags)
}

/** Runs the flags' own parsers. @throws ConfigError */
export function parseArguments(at: string, command: Command, args: readonly string[]): void {
  try {
    command.parseOptions([...args])
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    throw new ConfigError(`${at}: ${error.message.replace(/^error: option '.*?' argument /, '')}`)
  }
}

function scalarAt(at: string, option: Option, value: unknown, { directory, home }: PathBase): string {
  const needsText = takesPath(option) || /<(name|command|id|text)>/.test(option.flags)
  const text =
    !needsText && (typeof value === 'number' || typeof value === 'boolean')
      ? String(value)
      : configTextAt(at, value)
  if (!takesPath(option) || text === '' || text === '-' || text.startsWith('/')) return text
  return text.startsWith('~/') && home ? home + text.slice(1) : `${directory}/${text.replace(/^\.\//, '')}`
}
