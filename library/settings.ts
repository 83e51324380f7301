/**
 * The options of `startCluster()`, checked and with their defaults. Callers need not be written in
 * TypeScript.
 */
import { apiserversMax, nodesMax } from '../cluster/cluster-plan.ts'
import type { ClusterOptions } from './types.ts'

export type Settings = Required<Omit<ClusterOptions, 'signal'>> & { readonly signal: AbortSignal | undefined }

const defaults: Settings = {
  isolation: 'process',
  members: 3,
  apiservers: 1,
  nodes: 1,
  runtime: 'fake',
  seed: 1,
  manifests: [],
  timeoutMs: 60_000,
  signal: undefined,
}

/** @throws TypeError that names the option, what was found and what is possible */
export function settingsOf(options: ClusterOptions): Settings {
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  for (const [name] of given) {
    if (!Object.hasOwn(defaults, name))
      throw new TypeError(`startCluster has no option ${name}; it has ${Object.keys(defaults).join(', ')}`)
  }
  const settings: Settings = { ...defaults, ...Object.fromEntries(given) }
  const demand = (name: keyof Settings, holds: boolean, expected: string): void => {
    if (!holds) throw new TypeError(`startCluster: ${name} must be ${expected}, found ${settings[name]}`)
  }
  const demandWhole = (
    name: 'apiservers' | 'nodes' | 'seed' | 'timeoutMs',
    min: number,
    max: number,
  ): void => {
    const value = settings[name]
    demand(
      name,
      Number.isInteger(value) && value >= min && value <= max,
      `a whole number from ${min} to ${max}`,
    )
  }
  const { isolation, members, runtime, manifests } = settings
  demand('isolation', ['process', 'inproc', 'sim'].includes(isolation), 'process, inproc or sim')
  demand('members', [1, 3, 5].includes(members), '1, 3 or 5')
  demand(
    'runtime',
    runtime === 'fake' || (runtime === 'runc' && isolation === 'process'),
    'fake, or runc with isolation process',
  )
  demand('seed', options.seed === undefined || isolation === 'sim', 'left out unless isolation is sim')
  demand('manifests', Array.isArray(manifests), 'a list of objects and paths')
  demandWhole('apiservers', 1, apiserversMax)
  demandWhole('nodes', 0, nodesMax)
  demandWhole('seed', Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
  demandWhole('timeoutMs', 1, 3_600_000)
  return settings
}
