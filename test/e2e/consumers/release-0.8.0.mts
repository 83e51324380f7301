// What 0.8.0 added to the exports.
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { type ClusterOptions, type Faults, startCluster } from 'skedia'
import {
  type Application, type ApplicationClient, type AssertionOptions, type Decision, deploy, type DeployOptions, describeRun, keep, linearizable,
  type LinearizableOptions, type Model, type ModelOperation, models, noLostWrites, readHistory, recorder, type Replica, type Run, type Schedule,
} from 'skedia/testing'
import { skedia } from './command.mjs'

export const disks: ClusterOptions = { runtime: 'runc', volumeType: 'disk' }
export const cutPower = (faults: Faults): Promise<void> => faults.powerCut('n1')
export const ofVolumes: Schedule = [
  { kind: 'power-cut', target: 'node/n1', atMs: 0, durationMs: 1000 },
  { kind: 'full-disk', target: 'pvc/data-db-0', atMs: 0, durationMs: 1000 },
]
export const coverageOf = ({ verdict, untested, directory }: Run) => [verdict.coverage, verdict.violations[0]?.order?.length, untested?.length, directory?.length]

// An application needs real pods, so this is only compiled.
export async function testApplication(cluster: Parameters<typeof deploy>[0]): Promise<string> {
  const deployment: DeployOptions = { selector: 'app=db', namespace: 'default', manifests: [new URL('file:///db.yaml')] }
  const app: Application = await deploy(cluster, deployment)
  const urlOf = ({ name, address, port, ports }: Replica) => `http://${address}/${name}/${ports.http ?? port}`
  const client: ApplicationClient = {
    timeoutMs: 2000,
    write: (replica, body, signal) => fetch(urlOf(replica), { method: 'POST', body, signal }),
    read: async (replica, signal) => (await (await fetch(urlOf(replica), { signal })).text()).split('\n'),
  }
  const [pod = '', node = ''] = [app.targets.pods[0], app.targets.nodes[app.replicas.length - 1]]
  return describeRun(await app.test([{ kind: 'split', target: pod, with: [node], from: ['rest'], atMs: 0, durationMs: 1000 }], client))
}

const inTurn = <const Input, Output>(...steps: [Input, Output][]): ModelOperation<Input, Output>[] =>
  steps.map(([input, output], at) => ({ input, output, callMs: 2 * at, returnMs: 2 * at + 1 }))
const strict: AssertionOptions = { onInconclusive: 'fail' }
const limits: LinearizableOptions = { ...strict, stepsMax: 1_000_000 }
assert.equal(linearizable(inTurn([{ type: 'read' }, 7]), models.register(7), limits), true)
assert.equal(linearizable(inTurn([{ type: 'read' }, 0]), models.knossosRegister()), true)
assert.equal(linearizable(inTurn([{ type: 'txn', value: [['w', 'a', 1]] }, [['w', 'a', 1] as const]]), models.multiRegister()), true)
assert.equal(linearizable(inTurn([{ type: 'get' }, '']), models.keyValue()), true)
assert.equal(linearizable(inTurn([{ type: 'contains', value: 1 }, false]), models.set()), true)
assert.equal(linearizable(inTurn([{ type: 'increment' }, 3]), models.counter(2)), true)
assert.throws(() => linearizable(inTurn([{ type: 'dequeue' }, 1]), models.queue()), /^Error: violated/)
assert.throws(() => linearizable(inTurn([{ type: 'acquire' }, true], [{ type: 'acquire' }, true]), models.mutex()), /^Error: violated/)

const constant: Model<number, 'get', number> = {
  init: () => 1,
  step: (state, _input, output) => [output === state, state],
  stateKey: (state) => state,
  isReadOnly: () => true,
  decide: (operations, initial): Decision => {
    const conflict = operations.filter(({ output }) => output !== initial)
    return conflict.length > 0 ? { conflict, reason: 'the constant changed' } : { order: operations }
  },
}
assert.equal(linearizable(inTurn(['get', 1]), constant), true)
assert.throws(() => linearizable(inTurn(['get', 1], ['get', 2]), constant), /the constant changed/)

writeFileSync('frozen.edn', `
{:process 0 :type :invoke :f :write :value 1}
{:process 0 :type :ok :f :write :value 1}
{:process 0 :type :invoke :f :read :value nil}
{:process 0 :type :ok :f :read :value 2}
`)
const saved = readHistory('frozen.edn')
assert.deepEqual(saved.map(({ output }) => output), [1, 2])
assert.throws(() => linearizable(saved, models.register()), /^Error: violated/)
skedia(1, 'replay', 'frozen.edn', '--model', 'register')

const cluster = await startCluster({ isolation: 'sim', machines: 3 })
const ends: number[] = []
const split: Schedule = [{ kind: 'split', target: 'n1', with: [], from: ['rest'], atMs: 300, durationMs: 300 }]
const [injection] = await cluster.faults.run(split, { onInjection: ({ endMs }) => void ends.push(endMs) })
assert.equal(injection?.fault.kind, 'split')
assert.deepEqual(ends, [Infinity, injection.endMs])

const values: string[] = []
const history = recorder(cluster)
await history.run(split, [() => history.write('a', async (value) => values.push(value))])
await history.read(async () => values)
const run: Run = history.result()
assert.equal(noLostWrites(run, strict), true)
assert.match(describeRun(run), /held/)
assert.ok(existsSync(`${keep(inTurn(['get', 1]), 'constant', { model: constant, run, runsDir: 'frozen-runs' })}/report.html`))
await cluster.close()
