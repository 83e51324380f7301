/** A `CheckSubject` in virtual time. Its members get their faults through the fault port, as real ones do. */
import { FaultPort } from '../../lib/faults/impairments/fault-port.ts'
import { memberFaults } from '../../lib/faults/active/member-faults.ts'
import { impairThrough } from '../../lib/faults/impairments/impairment.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { createEtcdClient, createStoreClient } from '../../store/client/index.ts'
import { MemoryBackendHost, startStoreMember } from '../../store/index.ts'
import { Slot } from '../sim/run/slot.ts'
import { logLimits, type CheckSubject } from './subject.ts'

/** @throws if a member fails an assertion */
export async function withSimulatedMembers<T>(
  { seed = 1, count = 3, busyLoops = 0 },
  use: (platform: Platform, subject: CheckSubject) => Promise<T>,
): Promise<T> {
  const world = new SimWorld(BigInt(seed))
  const { platform } = world.startProcess({ name: 'check', machine: world.machine('check') })
  const members = Array.from({ length: count }, (_, index) => `m${index + 1}`)
  for (const name of members) world.machine(name).busyLoops = busyLoops
  let isDone = false
  const result = use(platform, startMembers(world, platform, members)).finally(() => {
    isDone = true
  })
  if (await world.runUntil(() => isDone, 600_000, 100)) return result
  throw new Error(world.violations[0]?.message ?? 'the check did not end')
}

function startMembers(world: SimWorld, platform: Platform, members: readonly string[]): CheckSubject {
  const { clock } = platform
  const ports = new Map<string, FaultPort>()
  const undos = new Map<string, (() => void) | undefined>()
  const slots = members.map((name) => {
    const own = () => defined(ports.get(name), name).platform
    const backend = new MemoryBackendHost({
      clock: { ...clock, setTimer: (delayMs, callback) => own().clock.setTimer(delayMs, callback) },
    })
    return new Slot(world, {
      name,
      isExpected: () => false,
      onDeath: () => backend.kill(),
      start: (process) => {
        ports.set(name, new FaultPort(process.platform, name))
        return startStoreMember(own(), {
          name,
          initialCluster: members.map((host) => ({ name: host, address: { host, port: 2380 } })),
          initialClusterState: 'new',
          initialClusterToken: 'check',
          listenPeer: { host: name, port: 2380 },
          listenClient: { host: name, port: 2379 },
          tls: undefined,
          peerTls: undefined,
          dataDir: '/data',
          backend,
          raftTuning: logLimits,
        })
      },
    })
  })
  for (const slot of slots) slot.start()
  const faults = memberFaults({
    clock,
    peers: Object.fromEntries(members.map((name) => [name, `${name}:2380`])),
    send: async (name, request) =>
      undos.has(name) ? undefined : JSON.stringify(ports.get(name)?.actions.get('impair')?.(request)),
  })
  return {
    title: 'simulated members',
    members,
    isShared: false,
    isCompacted: true,
    hasExactTerms: true,
    connect: (member) =>
      (member ? createEtcdClient : createStoreClient)(platform, {
        endpoints: (member ? [member] : members).map((host) => ({ host, port: 2379 })),
        tls: undefined,
      }),
    act: async (action, name) => {
      const slot = defined(slots[members.indexOf(name)], name)
      undos.get(name)?.()
      if (!undos.delete(name)) undos.set(name, action === 'kill' ? slot.takeDown('kill') : slot.pause())
    },
    impair: (impairment) => impairThrough(faults, impairment),
    crashes: async () => [],
    logFileOf: (name) => `/${name}.log`,
    close: async () => faults.close(),
  }
}
