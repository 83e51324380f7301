import t, { type Test } from 'tap'
import type { Files } from '../../lib/platform/files.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { ownFacts, resolveHostPath } from './own-state.ts'
import { createFakeNodeHost } from '../runtime/fake/fake-node-host.ts'
import { recordPowerLoss } from './stored-pods.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })

function nodeOnHostWith(t: Test, hostEntries: readonly string[]) {
  const rootDir = t.testdir()
  const exists = (path: string) =>
    path.startsWith(rootDir) ? platform.files.exists(path) : hostEntries.includes(path)
  const files: Files = { ...platform.files, exists }
  const resolve = (path: string, creates = true, bootId = 'boot1') =>
    resolveHostPath(files, { rootDir, bootId }, { path, creates })
  return { own: `${rootDir}/host`, resolve }
}

t.test("state directories are the node's own, apart from the entries that the host has", async (t) => {
  const { own, resolve } = nodeOnHostWith(t, ['/var/run/docker.sock', '/var/lib/jenkins'])
  t.equal(resolve('/var/log/', false), `${own}/var/log`)
  t.equal(resolve('/var//lib/agent/db'), `${own}/var/lib/agent/db`)
  t.equal(resolve('/var/run/agent'), resolve('/run/agent'))
  for (const path of ['/', '/var', '/home/a', '/runner', '/var/run/docker.sock', '/var/lib/jenkins/new'])
    t.equal(resolve(path), path)
  t.equal(resolve('/run/later.sock', false), '/run/later.sock')
})

t.test('a node keeps its own entry when the host gets one of the same name', async (t) => {
  const hostEntries: string[] = []
  const { own, resolve } = nodeOnHostWith(t, hostEntries)
  platform.files.makeDirectory(resolve('/var/lib/agent'))
  hostEntries.push('/var/lib/agent')
  t.equal(resolve('/var/lib/agent', false), `${own}/var/lib/agent`)
})

t.test(
  "an entry of the host has a mount point in the node's directory, which does not hide it",
  async (t) => {
    const { resolve } = nodeOnHostWith(t, ['/var/lib/db', '/var/lib/db/.', '/run/docker.sock'])
    const paths = ['/var/lib/db', '/run/docker.sock', '/var/run/docker.sock']
    for (const path of [...paths, ...paths]) t.equal(resolve(path), path)
    t.equal(platform.files.stat(`${resolve('/var/lib')}/db`)?.type, 'directory')
    t.equal(platform.files.stat(`${resolve('/run')}/docker.sock`)?.type, 'file')
  },
)

t.test('a boot empties /run', async (t) => {
  const { own, resolve } = nodeOnHostWith(t, [])
  platform.files.write(resolve('/run/lock'), '')
  t.same(platform.files.list(resolve('/run')), ['lock'])
  t.same(platform.files.list(resolve('/run', true, 'boot2')), [])
  t.same(platform.files.list(`${own}/run`), ['boot2'])
})

t.test('each node has its own ids, and only its boot id ever changes', async (t) => {
  const rootDir = t.testdir()
  const host = await createFakeNodeHost(platform, { podCidr: '10.244.0.0/24' }).facts()
  const factsOf = (nodeId: string, bootId = 'a') =>
    ownFacts(platform, { nodeId, rootDir }, { ...host, bootId })
  const first = factsOf('n1')
  const changedIn = (other: typeof first) =>
    (['machineId', 'systemUuid', 'bootId'] as const).filter((id) => other[id] !== first[id])
  t.same(changedIn(factsOf('n1')), [])
  t.same(changedIn(factsOf('n2')), ['machineId', 'systemUuid', 'bootId'])
  t.same(changedIn(factsOf('n1', 'b')), ['bootId'])
  recordPowerLoss(platform.files, rootDir)
  t.same(changedIn(factsOf('n1')), ['bootId'])
})
