/**
 * A program that needs what a kubebuilder operator needs: its arguments, volumes, pod and certificate. It
 * serves a defaulting webhook, and reports what it learns in a ConfigMap for each Boat.
 */
import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { env } from 'node:process'
import { json } from 'node:stream/consumers'
import { parseArgs, promisify } from 'node:util'
import { trusted } from '../../../lib/api/meta/json.ts'
import { connectController, keyOf, resources } from '../../../cli/exports/index.ts'

const flag = { type: 'string' } as const
const { values } = parseArgs({ options: { config: flag, port: flag, 'leader-elect': { type: 'boolean' } } })
const { TMPDIR, POD_NAME = '', POD_NAMESPACE, KUBECONFIG = '', CALLS_PODS } = env
const certificate = (name: string): Buffer =>
  readFileSync(`${TMPDIR}/k8s-webhook-server/serving-certs/${name}`)
const account = '/var/run/secrets/kubernetes.io/serviceaccount'
if (values['leader-elect'] && !existsSync(`${account}/namespace`)) throw new Error('not running in-cluster')

createServer({ cert: certificate('tls.crt'), key: certificate('tls.key') }, (request, response) => {
  void json(request).then((review) => {
    const { uid } = trusted<{ request: { uid: string } }>(review).request
    const patch = btoa(JSON.stringify([{ op: 'add', path: '/spec/colour', value: 'red' }]))
    response.setHeader('content-type', 'application/json')
    const answer = { uid, allowed: true, patchType: 'JSONPatch', patch }
    response.end(
      JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', response: answer }),
    )
  })
}).listen(Number(values.port), '127.0.0.1')

async function askPod(): Promise<Record<string, string>> {
  const { stdout } = await promisify(execFile)('kubectl', ['exec', POD_NAME, '--', 'db', 'role'])
  const get = async (host = ''): Promise<string> => (await fetch(`http://${host}:8080`)).text()
  return { role: stdout, byAddress: await get(pod.status?.podIP), byName: await get('db.default.svc') }
}

const { client, informer, workQueue } = await connectController(KUBECONFIG)
const pod = await client.resource(resources.pods, POD_NAMESPACE).get(POD_NAME)
const boats = { group: 'example.com', version: 'v1', kind: 'Boat', resource: 'boats', namespaced: true }
const cache = await informer<{
  apiVersion: string
  kind: string
  metadata: object
  spec: { colour: string }
}>(boats)
const queue = workQueue(async () => {
  const data = {
    colour: cache.get('default', 'ida')?.spec.colour,
    setting: readFileSync(values.config ?? '', 'utf8'),
    owner: pod.metadata.ownerReferences?.[0]?.kind,
    ...(CALLS_PODS ? await askPod() : {}),
  }
  const map = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'ida' }, data }
  await client
    .resource(resources.configMaps, 'default')
    .patch('ida', map, { type: 'apply', fieldManager: 'boats' })
})
cache.onChange({ add: (boat) => queue.add(keyOf(boat)) })
