// Usage: NAME, of a running cluster.
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import {
  type ArmedFault, type ClientRequest, type Connection, connectController, type Controller, type ControllerContext,
  type ControllerTestOptions, type ControllerTestProgress, type ControllerTestReport, type Informer, type Invariant, keyOf,
  type Kubernetes, NetworkError, prepareControllerTest, type Problem, resources, type ScenarioStep, splitKey, startCluster,
  testController, type WorkQueue,
} from 'skedia'
import { assertFields, skedia } from './command.mjs'

/** Creates the second Secret only together with the first, which a crash can separate. */
async function copier({ client, informer, workQueue }: ControllerContext): Promise<void> {
  const secrets = client.resource(resources.secrets, 'default')
  const queue: WorkQueue = workQueue(async (key) => {
    const { name } = splitKey(key)
    if ((await secrets.list()).items.length > 0) return
    for (const suffix of ['a', 'b']) await secrets.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: `${name}-${suffix}` } })
  })
  const maps: Informer<Kubernetes.ConfigMap> = await informer(resources.configMaps, { labelSelector: 'copy' })
  maps.onChange({ add: (one) => queue.add(keyOf(one)) })
}

const map = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'm', labels: { copy: 'true' } } }
const cluster = await startCluster({ isolation: 'inproc', members: 1 })
const fewSecrets: Invariant = (state) => state.list('Secret', 'default').length <= 2
await cluster.invariant('few Secrets', fewSecrets)
const controller: Controller = await cluster.runController('copier', copier)
const crash: ArmedFault = controller.faults.crashAfter({ verb: 'create', resource: 'secrets', nth: 2 })
const connection: Connection = await cluster.connect()
connection.faults.loseResponse({ resource: 'configmaps' })
await assert.rejects(connection.client.resource(resources.configMaps, 'default').create(map), { code: 504 })
const requests: readonly ClientRequest[] = connection.requests
assert.deepEqual(requests.map(({ verb, resource, status }) => [verb, resource, status]), [['create', 'configmaps', 504]])
await cluster.waitFor('the crash', () => crash.hasFired)
const outside = await connectController(cluster.kubeconfigPath)
assert.equal((await outside.client.resource(resources.secrets, 'default').list()).items.length, 2)
await outside.close()

const template = { spec: { restartPolicy: 'Never', containers: [{ name: 'a', image: 'a' }] } }
await cluster.apply({ apiVersion: 'batch/v1', kind: 'Job', metadata: { name: 'a' }, spec: { template } })
await cluster.waitFor('the Job', async () => (await cluster.client.resource(resources.jobs, 'default').get('a')).status?.succeeded)
await cluster.close()

const step: ScenarioStep = { name: 'create', run: (one) => one.apply(map) }
const progress: ControllerTestProgress[] = []
const options: ControllerTestOptions = {
  controller: copier, scenario: [step], only: ['crash:1:create:secrets:1'], nodes: 0, settleMs: 200, recoveryMs: 400,
  onProgress: (one) => progress.push(one),
}
const scenario: string | URL | readonly ScenarioStep[] = options.scenario
const report: ControllerTestReport = await testController({ ...options, scenario })
const problem: Problem | undefined = report.findings[0]?.problems[0]
assert.deepEqual([report.result, problem?.type, problem?.subject], ['violated', 'missing', 'Secret default/m-b'])
assert.deepEqual(report.perturbations, { planned: 1, injected: 1 })
assert.deepEqual([...new Set(progress.map(({ type }) => type))], ['run', 'result'])
assert.deepEqual([typeof prepareControllerTest, typeof NetworkError], ['function', 'function'])

mkdirSync('frozen-steps', { recursive: true })
writeFileSync('frozen-steps/1.json', JSON.stringify(map))
writeFileSync('idle.mjs', `import { connectController, resources } from 'skedia'
await (await connectController(process.env.KUBECONFIG)).informer(resources.configMaps)`)
const flags = ['--scenario', 'frozen-steps', '--settle', '100ms', '--nodes', '0', '--json']
const result = JSON.parse(skedia(2, 'test-controller', ...flags, '--', process.execPath, 'idle.mjs'))
assert.deepEqual([result.v, result.type, result.result, result.findings], [1, 'test-controller', 'unknown', []])
assertFields(result, { object: 'doubts notes varyingFields perturbations', number: 'runs' })
assert.ok(existsSync(result.report))
skedia(64, 'test-controller', '--', 'true')

assert.match(skedia(0, 'envtest', 'assets'), /^export KUBEBUILDER_ASSETS=\S+assets\n$/)
assert.ok(existsSync('assets/kube-apiserver') && existsSync('assets/etcd'))
assertFields(JSON.parse(skedia(0, 'status', '--name', process.argv[2] ?? '', '-o', 'json')), { object: 'problems limitations' })
