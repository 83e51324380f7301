/**
 * SQLite's verdicts are known: with a rollback journal, `synchronous=EXTRA` survives a power cut, and `OFF`
 * does not.
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import * as fc from 'fast-check'
import t, { type Test } from 'tap'
import { type Application, deploy, describeRun, faults, type Replica } from '../../../cli/exports/testing.ts'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { imageWith } from '../workloads/debian-images.ts'
import { requireLoopDisks } from './loop-devices.ts'
import { startWithDisks } from './trial.ts'

requireLoopDisks(t)
if (!existsSync('/usr/bin/sqlite3')) skipFile(t, 'needs sqlite3')
const timeout = 3_000_000
t.setTimeout(timeout)
const runsDir = mkdtempSync(`${tmpdir()}/skedia-sqlite-`)
const cluster = await startWithDisks(3, [
  { image: () => imageWith('sqlite', { sqlite3: '/usr/bin/sqlite3' }) },
])
t.teardown(() => cluster.close().then(() => rmSync(runsDir, { recursive: true })))

const server = `mkdir -p /tmp/cgi-bin
printf '#!/bin/sh\\necho "\\r"\\nsqlite3 -bail -cmd ".timeout 500" /data/db "$(head -c $CONTENT_LENGTH)" 2>&1 && echo done\\n' >/tmp/cgi-bin/sql
chmod +x /tmp/cgi-bin/sql; exec httpd -f -p 8080 -h /tmp`

/** The two applications avoid each other's node, so that they can be tested at the same time. */
function statefulSet(name: string) {
  const labels = { app: name, engine: 'sqlite' }
  const apart = {
    topologyKey: 'kubernetes.io/hostname',
    labelSelector: { matchLabels: { engine: 'sqlite' } },
  }
  const container = {
    name: 'db',
    image: 'skedia.local/sqlite:1',
    command: ['sh', '-c', server],
    ports: [{ containerPort: 8080 }],
    readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 1 },
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
  }
  const affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [apart] } }
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '32Mi' } } }
  const spec = {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { affinity, containers: [container] } },
    volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
  }
  return { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name }, spec }
}

async function sql({ address }: Replica, body: string, signal = AbortSignal.timeout(5000)) {
  const output = await (await fetch(`http://${address}/cgi-bin/sql`, { method: 'POST', body, signal })).text()
  if (!output.endsWith('done\n')) throw new Error(output)
  return output.split('\n')
}

const setup = (replicas: readonly Replica[]) =>
  Promise.all(
    replicas.map((replica) => sql(replica, 'pragma synchronous=EXTRA; create table if not exists t (v)')),
  )

/** Each schedule has a power cut, and up to two other faults of the node or the pod. */
async function testTwenty(t: Test, app: Application, seed: number): Promise<void> {
  const { nodes, pods } = app.targets
  const cuts = faults({ targets: nodes, kinds: ['power-cut'], timeMs: 3000, countMax: 1 })
  const others = faults({
    targets: [...nodes, ...pods],
    kinds: ['kill', 'power-off', 'power-cut'],
    timeMs: 3000,
    countMax: 2,
  })
  const schedules = fc
    .tuple(cuts, fc.option(others, { freq: 2 }))
    .map(([cut, more]) => [...cut, ...(more ?? [])])
  for (const [round, schedule] of (await fc.sample(schedules, { seed, numRuns: 20 })).entries()) {
    const mode = round % 2 === 0 ? 'EXTRA' : 'OFF'
    const run = await app.test(schedule, {
      runsDir,
      write: (replica, value, signal) =>
        sql(replica, `pragma synchronous=${mode}; insert into t values (${value})`, signal),
      read: (replica, signal) => sql(replica, 'select v from t', signal),
    })
    const { result, violations } = run.verdict
    const name = `${run.title}, round ${round}, ${mode}: ${result} ${violations[0]?.message ?? ''}`
    t.equal(result, mode === 'EXTRA' ? 'held' : 'violated', name, { report: describeRun(run) })
  }
}

await cluster.apply(statefulSet('selected'))
const selected = await deploy(cluster, { selector: 'app=selected', setup })
const listed = await deploy(cluster, { selector: 'app=listed', manifests: [statefulSet('listed')], setup })

t.test('in twenty runs each, EXTRA always holds and OFF never does', { timeout }, async (t) => {
  await Promise.all([testTwenty(t, selected, 1), testTwenty(t, listed, 2)])
})
