import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { ClusterFile, MachineRecord } from '../definition/cluster-file.ts'
import type { ProcessObservation } from '../supervisor/observation.ts'
import { Reports } from './reports.ts'

const machineOf = (number: number) =>
  trusted<MachineRecord>({ number, address: `10.0.0.${number}`, role: 'control-plane' })
const own = machineOf(1)
const rival = machineOf(2)
const other = machineOf(3)
const cluster = trusted<ClusterFile>({ machine: own, registry: { machines: [own, rival, other] } })
const report = {
  version: '0.4.0',
  registryVersion: 1,
  wallMs: 0,
  monotonicMs: 0,
  observations: [],
  problems: [],
}

void t.test('a machine that is cut off while it replaces its store is remembered as doing so', async (t) => {
  let nowMs = 0
  const reports = new Reports(trusted<Clock>({ monotonicMs: () => nowMs, wallMs: () => nowMs }))
  const known = () => {
    const { rebuilding, lastSeenRebuilding } = reports.summarize(cluster)
    return { rebuilding, lastSeenRebuilding }
  }
  reports.receive(rival, { ...report, isRebuilding: true })
  reports.receive(other, report)
  t.strictSame(known(), { rebuilding: [rival.address], lastSeenRebuilding: [] })
  nowMs += 60_000
  t.strictSame(known(), { rebuilding: [], lastSeenRebuilding: [rival.address] })
  reports.receive(rival, report)
  t.strictSame(known(), { rebuilding: [], lastSeenRebuilding: [] }, 'until it reports otherwise')
})

void t.test('a broken link between two other machines is reported once both have noticed it', async (t) => {
  const reports = new Reports(trusted<Clock>({ monotonicMs: () => 0 }))
  const problems = () =>
    reports.summarize(cluster).problems.filter(({ code }) => code === 'machine-unreachable')
  reports.receive(rival, {
    ...report,
    unheard: [3],
    observations: [trusted<ProcessObservation>({ view: { name: 'm2' } })],
  })
  reports.receive(other, report)
  t.same(problems(), [])
  reports.receive(other, { ...report, unheard: [2] })
  t.same(
    problems().map(({ message }) => message),
    ['the machines 10.0.0.2 and 10.0.0.3 cannot reach each other'],
  )
  t.same(reports.summarize(cluster).observations[0]?.impairments, [{ kind: 'cut', links: [['m2', 'm3']] }])
})
