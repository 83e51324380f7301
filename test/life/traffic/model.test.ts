import t from 'tap'
import { type Exception, type TrafficHistory, isLeak, judgeSample, listingKey, type PodRun } from './model.ts'
import type { TrafficProbe } from './records.ts'
import { sampleScenario } from './scenario.ts'

const never = Number.POSITIVE_INFINITY

/** `a` and `b` are ready throughout. `old` runs on, but has left the Service at 20 s. */
function historyWith(...exceptions: Exception[]): TrafficHistory {
  const history: TrafficHistory = { pods: new Map(), listings: new Map(), exceptions, failures: new Map() }
  for (const [id, untilMs] of Object.entries({ a: never, b: never, old: 20_000 })) {
    const times = { atMs: 0, endedMs: never, withdrawnMs: untilMs }
    const pod: PodRun = { kind: 'started', id, name: id, app: 'server', node: id, addresses: [id], ...times }
    history.pods.set(id, pod)
    for (const condition of ['ready', 'serving'] as const)
      history.listings.set(listingKey('web', id, condition), [{ fromMs: 0, untilMs }])
  }
  return history
}

/** Judges the second of two answers, at 30 s. */
function verdict(
  changes: Partial<TrafficProbe>,
  answers: readonly string[],
  history = historyWith(),
): string {
  const path = { id: '', client: 'host', host: '', port: 0, service: 'web', scope: {} }
  const probe: TrafficProbe = {
    ...path,
    way: 'published port',
    family: 'IPv4',
    protocol: 'TCP',
    flow: 'new',
    ...changes,
  }
  const sample = (startMs: number, answer?: string) =>
    ({ kind: 'sample', probe: '', port: 40_000, startMs, endMs: startMs, ...(answer && { answer }) }) as const
  return judgeSample(history, probe, sample(30_000, answers[1]), sample(28_000, answers[0])) ?? 'allowed'
}

void t.test('each rule refuses a history that breaks it', async (t) => {
  t.equal(verdict({}, ['a', 'b']), 'allowed')
  t.equal(verdict({ flow: 'open' }, ['old', 'old']), 'allowed')
  t.match(verdict({}, ['a']), 'a request failed')
  t.match(verdict({}, ['a', 'old']), 'former endpoint')
  t.match(verdict({ scope: { node: 'a' } }, ['a', 'b']), 'wrong pod')
  t.match(verdict({ hasAffinity: true }, ['a', 'b']), 'affinity')
  t.match(verdict({ flow: 'open' }, ['old']), 'an open flow')
  t.match(verdict({ flow: 'open', protocol: 'UDP' }, ['a', 'b']), 'an open flow')
  t.match(verdict({ flow: 'open', protocol: 'UDP' }, ['old', 'old']), 'former endpoint')
})

void t.test('an exception covers only its own ways, node and time', async (t) => {
  const restart = (untilMs: number) => historyWith({ kind: 'relay restarts', fromMs: 0, untilMs })
  t.equal(verdict({}, ['a'], restart(never)), 'allowed')
  t.match(verdict({}, ['a'], restart(25_000)), 'failed')
  t.match(verdict({ way: 'load balancer' }, ['a'], restart(never)), 'failed')
  const leaks = (kind: Exception['kind'], node: string) =>
    isLeak(historyWith({ kind, node, fromMs: 0, untilMs: never }), {
      kind: 'received',
      id: 'a',
      text: 'forbidden b',
      atMs: 1,
    })
  t.same(
    [leaks('node is flushed', 'a'), leaks('node is flushed', 'b'), leaks('cluster starts', 'a')],
    [false, true, true],
  )
})

void t.test('a connection may fail like a recent one only if it has the same ports', async (t) => {
  const after = (sourcePort: number, failedMs: number, way: TrafficProbe['way'] = 'NodePort') =>
    verdict({ way, host: 'n1' }, ['a'], {
      ...historyWith(),
      failures: new Map([[`host ${sourcePort} TCP n1 0`, failedMs]]),
    })
  t.equal(after(40_000, -372_000), 'allowed')
  for (const other of [after(40_001, 0), after(40_000, -373_000), after(40_000, 0, 'published port')])
    t.match(other, 'failed')
})

void t.test(
  'a failed connection counts for the next run of its client, if that has the same address',
  async (t) => {
    const fromAddress = (address: string) => {
      const history = { ...historyWith(), failures: new Map([['10.0.0.1 40000 TCP web 0', 0]]) }
      const run = { kind: 'started', id: 'agent@2', name: 'agent', app: 'agent', node: 'a', atMs: 1 } as const
      history.pods.set(run.id, { ...run, addresses: [address], endedMs: never, withdrawnMs: never })
      return verdict(
        { client: run.id, way: 'cluster IP', host: 'web', scope: { app: 'server' } },
        ['a'],
        history,
      )
    }
    t.equal(fromAddress('10.0.0.1'), 'allowed')
    t.match(fromAddress('10.0.0.2'), 'failed')
  },
)

void t.test(
  "a pod's exit excuses no request to a published hostPort that its successor could serve",
  async (t) => {
    const withSuccessorAt = (atMs: number) => {
      const history = historyWith()
      const pod = { kind: 'started', app: 'ingress', node: '', addresses: [], withdrawnMs: never } as const
      history.pods.set('first', { ...pod, id: 'first', name: 'first', atMs: 0, endedMs: 28_000 })
      history.pods.set('next', { ...pod, id: 'next', name: 'next', atMs, endedMs: never })
      const path = { id: '', client: 'host', host: '', port: 0, scope: { app: 'ingress' } }
      const probe: TrafficProbe = {
        ...path,
        way: 'published port',
        family: 'IPv4',
        protocol: 'TCP',
        flow: 'new',
      }
      return judgeSample(history, probe, {
        kind: 'sample',
        probe: '',
        port: 0,
        startMs: 30_000,
        endMs: 30_000,
      })
    }
    t.match(withSuccessorAt(20_000), 'a request failed')
    t.equal(withSuccessorAt(24_000), undefined)
  },
)

void t.test('a published hostPort has five seconds from the loss of a machine', async (t) => {
  const history = historyWith({ kind: 'machine stops', node: 'a', fromMs: 20_000, untilMs: 24_000 })
  for (const pod of history.pods.values()) if (pod.node === 'a') pod.endedMs = 20_000
  const path = { id: '', client: 'host', host: '', port: 0, scope: {} }
  const probe: TrafficProbe = { ...path, way: 'published port', family: 'IPv4', protocol: 'UDP', flow: 'new' }
  const failingAt = (startMs: number) =>
    judgeSample(history, probe, { kind: 'sample', probe: '', port: 0, startMs, endMs: startMs + 3_000 })
  t.equal(failingAt(29_000), undefined)
  t.match(failingAt(29_001), 'a request failed')
})

void t.test('twenty events include all eleven kinds', async (t) => {
  t.equal(new Set(sampleScenario(1, 20, false).events.map(({ kind }) => kind)).size, 11)
})
