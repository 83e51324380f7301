/** Fixture frames and objects for tests that need no cluster. */

import type { DashboardFrame, StreamHello, DisplayedMember, ObjectRow } from '../protocol.ts'

export const hello: StreamHello = {
  type: 'hello',
  v: 1,
  cluster: 'skedia',
  version: '0',
  store: 'skedia',
  runtime: 'fake',
}

/** The ticks at which `testFrameAt` shows m1 killed and m2 elected. */
export const killedTick = 100
const electedTick = 102

const tickMs = 250
const timeOf = (tick: number): number => 1_767_268_800_000 + tick * tickMs

export function testFrameAt(tick: number, memberCount = 3): DashboardFrame {
  const atMs = timeOf(tick)
  const leader = tick < killedTick ? 'm1' : tick < electedTick ? null : 'm2'
  const names = Array.from({ length: memberCount }, (_, index) => `m${index + 1}`)
  const kinds = { a1: 'apiserver', a2: 'apiserver', s1: 'scheduler', s2: 'scheduler', n1: 'kubelet' }
  const writes = Array.from({ length: 12 }, (_, index) => {
    const sentMs = atMs - tickMs + index * 20
    return {
      atMs: sentMs,
      latencyMs: leader ? 2 + Math.sin(sentMs ** 2) ** 8 * 3 : timeOf(electedTick - 1) - sentMs,
      ok: true,
    }
  })
  return {
    type: 'frame',
    atMs,
    leader,
    toleratesLosing: (memberCount - 1) / 2 - (tick < killedTick ? 0 : 1),
    members: names.map((name) => memberAt(tick, name, leader)),
    messages: leader
      ? names.filter((to) => to !== leader).map((to) => ({ from: leader, to, kind: 'entries', count: 12 }))
      : [],
    processes: Object.entries(kinds).map(([name, kind]) => ({ name, kind, pid: 7, state: 'ready' })),
    caches: [
      { apiserver: 'a1', revision: tick * 12, staleMs: 0 },
      { apiserver: 'a2', revision: 1, staleMs: 2400 },
    ],
    leases: [{ name: 'kube-scheduler', holder: 's1', renewedAtMs: atMs - 2000, durationMs: 15_000 }],
    faults: tick < killedTick ? [] : [{ kind: 'killed', target: 'm1' }],
    traffic: { isOn: true, acknowledged: tick * 12, lost: 0, duplicated: 0, stalledMs: 0, writes },
    failover:
      tick > electedTick
        ? { atMs: timeOf(killedTick), from: 'm1', to: 'm2', durationMs: 500, delayed: 20, lost: 0 }
        : null,
    verdict: { checked: tick * 7, undecided: 0, violation: null },
  }
}

function memberAt(tick: number, name: string, leader: string | null): DisplayedMember {
  if (name === 'm1' && tick >= killedTick)
    return {
      ...memberAt(killedTick - 1, name, name),
      pid: null,
      role: 'down',
      term: null,
      lag: null,
      fsyncP99Ms: null,
    }
  const term = tick < electedTick ? 1 : 2
  const log = {
    commitIndex: tick * 12,
    lastIndex: tick * 12 + 1,
    terms: Array.from({ length: 24 }, () => term),
  }
  return { name, pid: 7, role: name === leader ? 'leader' : 'follower', term, lag: 0, fsyncP99Ms: 1.2, log }
}

/** 100 pods per node. Every 250th pod is failing. */
export function objectsWith(podCount: number): readonly ObjectRow[] {
  const row = (kind: string, name: string, status: string): ObjectRow => ({
    uid: name,
    kind,
    namespace: 'default',
    name,
    status,
    tone: 'good',
  })
  const failing = {
    status: 'CrashLoopBackOff',
    tone: 'bad',
    why: 'container web exited with code 1 (Error)',
  } as const
  return [
    row('Deployment', 'web', `${podCount}/${podCount} ready`),
    ...Array.from({ length: Math.ceil(podCount / 100) }, (_, index) => row('Node', `node-${index}`, 'Ready')),
    ...Array.from({ length: podCount }, (_, index) => ({
      ...row('Pod', `web-${index}`, 'Running'),
      node: `node-${Math.floor(index / 100)}`,
      ...(index % 250 === 7 ? failing : {}),
    })),
  ]
}
