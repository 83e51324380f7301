/** The list `nodes` of a configuration file. Pure. */
import { isArray } from '../../lib/api/meta/json.ts'
import { labelValueProblems, qualifiedNameProblems } from '../../lib/api/meta/names.ts'
import { isKubeletLabel } from '../../lib/api/core/kubelet-labels.ts'
import type { NodeIdentity } from '../../cluster/definition/cluster-file.ts'
import { nodesMax } from '../../cluster/definition/cluster-plan.ts'
import { nodeNameProblem } from '../../cluster/definition/node-identity.ts'
import { isMachineAddress } from '../../cluster/machines/machine-options.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { ConfigError, mappingAt, configTextAt } from './config-values.ts'

export interface NodeEntry extends NodeIdentity {
  /** The address of the node's machine, in a cluster of several machines. */
  readonly address?: string | undefined
}

/** @throws ConfigError */
export function parseNodes(list: readonly unknown[]): readonly NodeEntry[] {
  const nodes = list.map((item, index) => parseNode(`nodes[${index}]`, item))
  for (const key of ['name', 'address'] as const) {
    const values = nodes.map((node) => node[key]).filter(isDefined)
    const repeated = values.find((value, index) => values.indexOf(value) !== index)
    if (repeated !== undefined) throw new ConfigError(`nodes: two have the ${key} ${repeated}`)
  }
  const placed = nodes.filter(({ address }) => address !== undefined).length
  if (placed > 0 && placed < nodes.length) throw new ConfigError('nodes: either all have an address, or none')
  if (placed === 0 && nodes.length > nodesMax)
    throw new ConfigError(`nodes: a machine runs at most ${nodesMax}`)
  return nodes
}

function parseNode(at: string, item: unknown): NodeEntry {
  const fields = mappingAt(at, item, ['name', 'address', 'labels', 'taints'])
  const text = (key: string) =>
    fields[key] === undefined ? undefined : configTextAt(`${at}.${key}`, fields[key])
  const name = text('name')
  const address = text('address')
  const problem = name === undefined ? undefined : nodeNameProblem(name)
  if (problem) throw new ConfigError(`${at}.name: ${problem}`)
  if (address !== undefined && !isMachineAddress(address))
    throw new ConfigError(`${at}.address must be the IPv4 address of a machine`)
  const taints = fields['taints'] ?? []
  if (!isArray(taints)) throw new ConfigError(`${at}.taints must be a list`)
  return {
    name,
    address,
    labels: parseLabels(`${at}.labels`, fields['labels']),
    taints: taints.map((taint, index) => parseTaint(`${at}.taints[${index}]`, taint)),
  }
}

function parseLabels(at: string, value: unknown): Readonly<Record<string, string>> {
  // A label may be empty.
  const entries = Object.entries(mappingAt(at, value)).map(
    ([key, one]) => [key, configTextAt(`${at}.${key}`, one ?? '')] as const,
  )
  for (const [key, text] of entries) {
    requirePair(`${at}.${key}`, key, text)
    if (!isKubeletLabel(key))
      throw new ConfigError(
        `${at}: Kubernetes does not let a node give itself ${key}; use kubectl label node NAME ${key}=${text}`,
      )
    if (key === 'kubernetes.io/hostname' || key.startsWith('skedia.dev/'))
      throw new ConfigError(`${at}: Skedia sets ${key}`)
  }
  return Object.fromEntries(entries)
}

/** Parses a taint that is written as for kubectl or as an API object. Returns it as `key=value:effect`. */
function parseTaint(at: string, item: unknown): string {
  const fields = typeof item === 'string' ? undefined : mappingAt(at, item, ['key', 'value', 'effect'])
  const field = (name: string) => configTextAt(`${at}.${name}`, fields?.[name] ?? '')
  const text = typeof item === 'string' ? item : `${field('key')}=${field('value')}:${field('effect')}`
  const [, key, value = '', effect] =
    /^([^=:]+)(?:=([^:]*))?:(NoSchedule|PreferNoSchedule|NoExecute)$/.exec(text) ?? []
  if (key === undefined)
    throw new ConfigError(`${at} must be KEY=VALUE:EFFECT, with NoSchedule, PreferNoSchedule or NoExecute`)
  requirePair(at, key, value)
  return `${key}${value && `=${value}`}:${effect}`
}

function requirePair(at: string, key: string, value: string): void {
  const [problem] = [...qualifiedNameProblems(key), ...labelValueProblems(value)]
  if (problem !== undefined) throw new ConfigError(`${at}: ${problem}`)
}
