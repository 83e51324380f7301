/**
 * Writes `harness/upstream/answers/` anew from a real kube-apiserver on loopback. See
 * `harness/upstream/README.md`.
 */
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { parseArgs } from 'node:util'
import { sleep } from '../../platform/clock.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { findKubeApiserver, KubeApiserver } from '../e2e/kube-apiserver.ts'
import { StoreCluster } from '../processes/store-cluster.ts'
import { hasEtcd } from '../processes/store-member.ts'
import { formatAnswers, keyOf } from './answers.ts'
import { outcomeOf } from './outcome.ts'
import { requestOutcomes } from './requests.ts'
import { answersPath, subjectsOf, topics } from './subjects.ts'
import { type Send, trialsOf } from './trials.ts'

const binary = findKubeApiserver()
if (!binary || !hasEtcd())
  throw new Error('recording needs etcd, and a kube-apiserver on the PATH or in SKEDIA_KUBE_APISERVER')
const platform = createNodePlatform({ component: 'record', logLevel: 'silent' })
const dir = `${tmpdir()}/skedia-record`
const etcd = new StoreCluster({ program: 'etcd', dir: `${dir}-etcd`, basePort: 11_010 })
const flags = [
  '--allow-privileged',
  '--feature-gates=MutatingAdmissionPolicy=true',
  '--runtime-config=admissionregistration.k8s.io/v1alpha1=true',
]
const server = new KubeApiserver(platform, {
  binary,
  dir,
  port: 11_020,
  etcdUrls: [etcd.clientUrl(0)],
  flags,
})
/** On a few invalid objects kube-apiserver drops the connection; that is recorded as status 0. */
const send: Send = (...request) =>
  server.request(...request).catch(() => ({ status: 0, body: undefined, warnings: [] }))
/** Its admission plugins read from informers, and no request tells whether those have seen a write. */
const sendPaced: Send = (...request) => sleep(platform.clock, 200).then(() => send(...request))
const { positionals } = parseArgs({ allowPositionals: true })
const isWanted = (topic: string): boolean => positionals.length === 0 || positionals.includes(topic)

try {
  await etcd.start(1)
  await server.start()
  if (isWanted('requests'))
    writeFileSync(answersPath('requests'), formatAnswers(await requestOutcomes(sendPaced)))
  for (const topic of topics().filter(isWanted)) {
    const outcomes = new Map<string, string>()
    for (const subject of subjectsOf(topic))
      for await (const trial of trialsOf(send, subject)) outcomes.set(keyOf(subject, trial), outcomeOf(trial))
    writeFileSync(answersPath(topic), formatAnswers(outcomes))
  }
} finally {
  await server.close()
  await etcd.close()
}
