/**
 * The list of a cluster's machines. The store holds it, so no machine is special. Every machine keeps a copy
 * in `cluster.json`, so it can start before the others.
 */
import type { Crypto } from '../../platform/crypto.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { CliError } from '../messages/cli-error.ts'
import { type ClusterFile, type MachineRecord, numberOf, type Registry } from '../definition/cluster-file.ts'
import { digestOf } from './join-token.ts'

/** A machine's number is part of its node's address, 10.64.0.(10 + number). */
const machineNumberMax = 240
/** More changes than the machines of an abandoned store could have seen since. */
const versionJump = 1_000_000
const attemptsMax = 10

export function controlPlaneOf({ registry }: ClusterFile): readonly MachineRecord[] {
  return registry?.machines.filter(({ role }) => role === 'control-plane') ?? []
}

/** The machine that runs a process or node, which has the machine's number. */
export function machineOf({ registry }: ClusterFile, name: string): MachineRecord | undefined {
  return registry?.machines.find(({ number }) => number === numberOf(name))
}

export function newerRegistry(one: Registry | undefined, other: Registry | undefined): Registry | undefined {
  return (other?.version ?? 0) > (one?.version ?? 0) ? other : one
}

/** The registry for a rebuilt store. Other control-plane machines have obsolete data and must join again. */
export function registryAfterReset({ registry, machine }: ClusterFile): Registry | undefined {
  return (
    registry && {
      ...registry,
      version: registry.version + versionJump,
      machines: registry.machines.filter(
        ({ role, number }) => role === 'worker' || number === machine?.number,
      ),
    }
  )
}

/**
 * Adds a machine, or returns the registry unchanged if an interrupted join has added it already. Pure.
 * @throws CliError E_JOIN
 */
export function withMachine(
  registry: Registry,
  joining: Pick<MachineRecord, 'role' | 'address' | 'secretDigest'>,
  formerNumber?: unknown,
): Registry {
  const { role, address, secretDigest } = joining
  const known = registry.machines.find((one) => one.address === address || one.secretDigest === secretDigest)
  if (known?.address === address && known.secretDigest === secretDigest && known.role === role)
    return registry
  if (known)
    throw new CliError({
      code: 'E_JOIN',
      message: `${known.address} is already a ${known.role} machine of the cluster`,
      fixes: [
        {
          command: `skedia machine remove ${known.address}`,
          why: 'on a control-plane machine, then join again',
        },
      ],
    })
  // Numbers are reused as late as possible, because a removed machine still has certificates for its node.
  const free = Array.from(
    { length: machineNumberMax },
    (_, at) => ((registry.lastNumber + at) % machineNumberMax) + 1,
  ).filter((number) => !registry.machines.some((one) => one.number === number))
  const former = free.find((number) => number === formerNumber)
  const number = former ?? free[0]
  if (number === undefined)
    throw new CliError({ code: 'E_JOIN', message: `a cluster has at most ${machineNumberMax} machines` })
  const version = registry.version + 1
  return {
    version,
    lastNumber: former ? registry.lastNumber : number,
    machines: [...registry.machines, { number, role, address, secretDigest, sinceVersion: version }],
  }
}

/** Reads the registry and applies `change` with compare-and-swap. @throws StoreError */
export async function updateRegistry(
  crypto: Crypto,
  store: StoreClient,
  cluster: ClusterFile,
  change: (registry: Registry) => Registry,
): Promise<Registry> {
  // A rebuilt store has a new token, so it ignores the registry in its snapshot and starts from our copy.
  const key = Buffer.from(`/skedia/machines/${digestOf(crypto, cluster.token).slice(0, 16)}`)
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    const [stored] = (await store.range({ key })).kvs
    const current: Registry = stored ? JSON.parse(Buffer.from(stored.value).toString()) : cluster.registry
    const next = change(current)
    if (next === current) return current
    const { succeeded } = await store.txn({
      compare: [{ key, target: 'mod', operator: '=', value: stored?.modRevision ?? 0 }],
      success: [{ type: 'put', key, value: Buffer.from(JSON.stringify(next)) }],
      failure: [],
    })
    if (succeeded) return next
  }
  throw new Error('too many machines are joining at once; try again')
}
