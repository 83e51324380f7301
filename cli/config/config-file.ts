/** Parses the file of `skedia up --config`. Its keys are the flags of `up` in camel case, and a few more. */
import { isArray } from '../../lib/api/meta/json.ts'
import { parseYaml, YamlError } from '../../lib/api/meta/yaml.ts'
import { rangeProblem } from '../../cluster/definition/address-ranges.ts'
import type { AddressRanges, ExtraArgs } from '../../cluster/definition/cluster-file.ts'
import type { Subcommand } from '../subcommand.ts'
import { parseExtraArgs, parserOf } from './config-extra-args.ts'
import { type NodeEntry, parseNodes } from './config-nodes.ts'
import {
  argumentsFor,
  ConfigError,
  mappingAt,
  parseArguments,
  type PathBase,
  configTextAt,
} from './config-values.ts'

export interface ClusterConfigFile {
  /** Arguments of `up`, by key. */
  readonly options: ReadonlyMap<string, readonly string[]>
  readonly extraArgs: ExtraArgs | undefined
  readonly ranges: AddressRanges
  /** Undefined if `nodes` is missing or a number. */
  readonly nodes: readonly NodeEntry[] | undefined
}

const nestingMax = 16

/** Reads no other file. @throws ConfigError */
export async function parseClusterConfig(
  text: string,
  up: Subcommand,
  base: PathBase,
): Promise<ClusterConfigFile> {
  const command = parserOf(up)
  const flags = command.options.filter((option) => !option.hidden && option.long !== '--config')
  const keys = [...flags.map((option) => option.attributeName()), 'extraArgs', 'podCidr', 'serviceCidr']
  const fields = mappingAt('', documentOf(text), keys)
  if (Object.keys(fields).length === 0) throw new ConfigError('it is empty')
  const nodes = isArray(fields['nodes']) ? parseNodes(fields['nodes']) : undefined
  const options = new Map<string, readonly string[]>()
  for (const option of flags) {
    const key = option.attributeName()
    if (fields[key] === undefined || (key === 'nodes' && nodes)) continue
    const args = argumentsFor(key, option, fields[key], base)
    parseArguments(key, command, args)
    if (args.length > 0) options.set(key, args)
  }
  const range = (key: keyof AddressRanges) =>
    fields[key] === undefined ? undefined : configTextAt(key, fields[key])
  const ranges = { podCidr: range('podCidr'), serviceCidr: range('serviceCidr') }
  const problem = rangeProblem(ranges)
  if (problem !== undefined) throw new ConfigError(problem)
  const extraArgs =
    fields['extraArgs'] === undefined ? undefined : await parseExtraArgs(fields['extraArgs'], base)
  return { options, extraArgs, ranges, nodes }
}

/** Characters that look right in an editor, and would change a key or value. */
const lookalikes: readonly (readonly [RegExp, string])[] = [
  [/[\ufffd\0]/, 'a character that is not UTF-8; save the file as UTF-8'],
  [/[\u00a0\u202f]/, 'a no-break space; replace it with a space'],
  [/[\u200b\ufeff]/, 'an invisible character (a zero-width space or byte order mark); retype the line'],
  [/(^|[\s[{,])[\u2018\u201c\u201e]/, 'a typographic quotation mark; use " or \''],
]

/** @throws ConfigError that names the line */
export function documentOf(text: string): unknown {
  const lines = text.split(/\r\n?|\n/)
  for (const [pattern, problem] of lookalikes) {
    const index = lines.findIndex((line) => pattern.test(line.replace(/(^|[ \t])#.*/, '')))
    if (index >= 0) throw new ConfigError(`line ${index + 1} has ${problem}`)
  }
  if (/^apiVersion:.*(kind\.x-k8s|k3d)\.io/m.test(text))
    throw new ConfigError('it is a file of kind or k3d; docs/guides/kind-and-k3d.md maps its fields')
  try {
    const { value, duplicates } = parseYaml(lines.join('\n'), nestingMax)
    if (duplicates[0] !== undefined) throw new ConfigError(duplicates[0])
    return value
  } catch (error) {
    throw error instanceof YamlError ? new ConfigError(error.message.replace(/^.*?yaml: /, '')) : error
  }
}
