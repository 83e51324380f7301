/**
 * The list of a cluster's machines. The store holds it, so no machine is special. Every machine keeps a copy
 * in `cluster.json`, so it can start before the others.
 */
import type { Crypto } from '../../lib/platform/crypto.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import {
  type ClusterFile,
  type MachineRecord,
  processNumberOf,
  type MachineRegistry,
  storeTokenOf,
} from './cluster-file.ts'
import type { RotationGoal, RotationProgress } from './rotation-goal.ts'

/** A machine's number is part of its node's address, 10.64.0.(10 + number). */
const machineNumberMax = 240
/**
 * A rebuild raises the registry's version by this much, which is more changes than the machines of the
 * abandoned store could still make.
 */
const versionJump = 1_000_000
const attemptsMax = 10
const defaultTimeoutMs = 10_000

export function controlPlaneOf({ registry }: ClusterFile): readonly MachineRecord[] {
  return registry?.machines.filter(({ role }) => role === 'control-plane') ?? []
}

/** The machine that runs a process or node, which has the machine's number. */
export function machineOf({ registry }: ClusterFile, name: string): MachineRecord | undefined {
  return registry?.machines.find(({ number }) => number === processNumberOf(name))
}

export function newerRegistry(
  one: MachineRegistry | undefined,
  other: MachineRegistry | undefined,
): MachineRegistry | undefined {
  return (other?.version ?? 0) > (one?.version ?? 0) ? other : one
}

/**
 * The registry for a rebuilt store. Other control-plane machines have obsolete data and must join again. The
 * version comes from the clock, so that of two rebuilds the later one wins. Join tokens end with the old
 * store.
 */
export function registryAfterReset(
  { registry, machine }: ClusterFile,
  wallMs: number,
): MachineRegistry | undefined {
  if (registry === undefined) return undefined
  return {
    version: Math.max(registry.version + versionJump, Math.floor(wallMs)),
    lastNumber: registry.lastNumber,
    machines: registry.machines
      .map((one) =>
        one.number === machine?.number
          ? { ...machine, acceptedDigests: one.acceptedDigests }
          : one.role === 'worker'
            ? one
            : undefined,
      )
      .filter(isDefined),
    joining: registry.joining?.filter((number) =>
      registry.machines.some((one) => one.number === number && one.role === 'worker'),
    ),
    revokedGroups: registry.revokedGroups,
  }
}

/**
 * Returns the registry with the backup's revoked groups added. A restore brings back the old CAs, which would
 * otherwise make the certificates of removed machines valid again.
 */
export function withRevocationsOf(
  { registry }: ClusterFile,
  saved: ClusterFile,
): MachineRegistry | undefined {
  if (registry === undefined) return undefined
  const current = registry.machines.map(machineGroupOf)
  const all = new Set([...(registry.revokedGroups ?? []), ...(saved.registry?.revokedGroups ?? [])])
  return { ...registry, revokedGroups: [...all].filter((group) => !current.includes(group)) }
}

/**
 * A group in every client certificate of a machine, by which the apiservers refuse them after its removal.
 */
export function machineGroupOf({ secretDigest, sinceVersion }: MachineRecord): string {
  return `skedia:machine:${secretDigest.slice(0, 8)}-${sinceVersion}`
}

/** Whether both records describe the same join of the same machine. */
export function isSameMachine(one: MachineRecord, other: MachineRecord | undefined): boolean {
  return one.secretDigest === other?.secretDigest && one.sinceVersion === other.sinceVersion
}

export function hasSecret(
  { secretDigest, acceptedDigests = [secretDigest] }: MachineRecord,
  digest: string,
): boolean {
  return acceptedDigests.includes(digest)
}

/**
 * Moves a rotation to its next stage or its end, unless another machine has already moved it on from `from`.
 * A machine's new secret is accepted one stage before the machine begins to use it.
 */
export function withRotation(
  registry: MachineRegistry,
  { from, to: rotation }: Readonly<Record<'from' | 'to', RotationGoal | undefined>>,
  progress: Readonly<Record<number, RotationProgress | undefined>>,
): MachineRegistry {
  if (registry.rotation?.id !== from?.id || registry.rotation?.stage !== from?.stage) return registry
  const machines = registry.machines.map((one) => {
    const { number, secretDigest, acceptedDigests = [secretDigest] } = one
    if (!rotation?.subjects.includes('machines') || !['publish', 'drop'].includes(rotation.stage)) return one
    const next = progress[number]?.secretDigest
    if (next === undefined) throw new Error(`${one.address} has not reported its new secret`)
    return { ...one, acceptedDigests: rotation.stage === 'drop' ? [next] : [...acceptedDigests, next] }
  })
  // Join tokens are signed with the key of store-ca, so a new key invalidates all of them.
  const endsTokens = rotation?.stage === 'issue' && rotation.subjects.includes('store-ca')
  return { ...registry, version: registry.version + 1, machines, rotation, ...(endsTokens && { tokens: [] }) }
}

/** Records that a machine is running at this address. Returns `registry` itself if nothing changes. */
export function withRunningMachine(registry: MachineRegistry, machine: MachineRecord): MachineRegistry {
  const { number, address } = machine
  const known = registry.machines.find((one) => isSameMachine(one, machine))
  const isTaken = registry.machines.some((one) => one.address === address && one !== known)
  if (known === undefined || isTaken || (known.address === address && !registry.joining?.includes(number)))
    return registry
  return {
    ...registry,
    version: registry.version + 1,
    machines: registry.machines.map((one) => (one === known ? { ...known, address } : one)),
    joining: registry.joining?.filter((one) => one !== number),
  }
}

export function withoutMachine(registry: MachineRegistry, machine: MachineRecord): MachineRegistry {
  if (!registry.machines.some((one) => isSameMachine(one, machine))) return registry
  return {
    ...registry,
    version: registry.version + 1,
    machines: registry.machines.filter((one) => !isSameMachine(one, machine)),
    joining: registry.joining?.filter((one) => one !== machine.number),
    revokedGroups: [...(registry.revokedGroups ?? []), machineGroupOf(machine)],
  }
}

/** Returns the error that tells the user that this machine was removed, and how it can join again. */
export function removedError(cluster: ClusterFile): CliError {
  const { machine } = cluster
  const [other] = controlPlaneOf(cluster).filter(({ number }) => number !== machine?.number)
  return new CliError({
    code: 'E_MEMBER_REMOVED',
    message: 'this machine has been removed from the cluster',
    found: 'by skedia machine remove, or by a recovery or restore on another machine',
    fixes: [
      { command: 'skedia down', why: 'stop it; --purge also deletes it' },
      {
        command: `skedia token --role ${machine?.role}`,
        why: `on ${other?.address}, then run its output here`,
      },
    ],
  })
}

/**
 * Adds a machine, or returns the registry unchanged if an interrupted join has added it already. Pure.
 * @throws CliError E_JOIN
 */
export function withMachine(
  registry: MachineRegistry,
  joining: Pick<MachineRecord, 'role' | 'address' | 'secretDigest' | 'nodeName'>,
  formerNumber?: unknown,
): MachineRegistry {
  const { role, address, secretDigest, nodeName } = joining
  const known =
    registry.machines.find((one) => one.address === address) ??
    registry.machines.find((one) => hasSecret(one, secretDigest))
  // A known machine announces a new address itself, in a heartbeat that its secret authenticates.
  if (known && hasSecret(known, secretDigest) && known.role === role) return registry
  if (registry.rotation)
    throw new CliError({
      code: 'E_JOIN',
      message: 'no machine can join while the keys are being replaced',
      fixes: [{ command: 'skedia status', why: 'when it has finished, create a new token' }],
    })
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
  const namesake = registry.machines.find((one) => nodeName !== undefined && one.nodeName === nodeName)
  if (namesake)
    throw new CliError({
      code: 'E_JOIN',
      message: `the node of ${namesake.address} is already named ${nodeName}`,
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
    ...registry,
    version,
    joining: [...(registry.joining ?? []), number],
    lastNumber: former ? registry.lastNumber : number,
    machines: [
      ...registry.machines,
      { number, role, address, secretDigest, sinceVersion: version, ...(nodeName ? { nodeName } : {}) },
    ],
  }
}

/**
 * Returns the store key of the registry or of the operation lock. The key depends on the store's token, so a
 * rebuilt store, which has a new token, ignores the old values in its snapshot.
 */
export function storeKeyOf(
  crypto: Crypto,
  cluster: ClusterFile,
  subject: 'machines' | 'operation',
): Uint8Array {
  return Buffer.from(`/skedia/${subject}/${hexDigestOf(crypto, storeTokenOf(cluster)).slice(0, 16)}`)
}

/** Reads the registry and applies `change` with compare-and-swap. @throws StoreError */
export async function updateRegistry(
  crypto: Crypto,
  store: StoreClient,
  cluster: ClusterFile,
  {
    change,
    timeoutMs = defaultTimeoutMs,
  }: {
    readonly change: (registry: MachineRegistry) => MachineRegistry
    readonly timeoutMs?: number | undefined
  },
): Promise<MachineRegistry> {
  const key = storeKeyOf(crypto, cluster, 'machines')
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    const [stored] = (await store.range({ key }, { timeoutMs })).kvs
    const current: MachineRegistry = stored
      ? JSON.parse(Buffer.from(stored.value).toString())
      : cluster.registry
    const next = change(current)
    if (next === current) return current
    const { succeeded } = await store.txn(
      {
        compare: [{ key, target: 'mod', operator: '=', value: stored?.modRevision ?? 0 }],
        success: [{ type: 'put', key, value: Buffer.from(JSON.stringify(next)) }],
        failure: [],
      },
      { timeoutMs },
    )
    if (succeeded) return next
  }
  throw new Error('too many machines are joining at once; try again')
}

export function hexDigestOf(crypto: Crypto, text: string): string {
  return toHex(crypto.digest(text))
}
