/** Components also read objects from a real kube-apiserver, and objects that earlier releases have stored. */
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import t, { type Test } from 'tap'
import { oldestVersion } from '../../lib/api/features.ts'
import { withSpecAndStatus } from '../../lib/api/meta/spec-and-status.ts'
import { readText } from '../../lib/platform/connections/http-text.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { E2eCluster } from '../e2e/cluster.ts'
import { buildRelease, release010, releases } from '../e2e/earlier-release.ts'
import { findKubeApiserver } from '../e2e/kube-apiserver.ts'
import { E2eUser } from '../e2e/user.ts'
import { type FieldRule, guaranteed, requiredFieldRule, sendSparse } from './persisted-types.ts'
import { startUpstreamServer } from './servers.ts'
import { baseObjectsOf, objectTopics } from './subjects.ts'
import type { SendRequest } from './trials.ts'

const timeout = 600_000
t.setTimeout(6 * timeout)

async function checkServer(t: Test, send: SendRequest, rules: readonly FieldRule[]) {
  const lacking = new Set<string>()
  let total = 0
  for (const subject of objectTopics().flatMap((topic) => baseObjectsOf(topic, oldestVersion))) {
    const { accepted, missing } = await sendSparse(send, subject, rules, 5)
    total += accepted
    for (const field of missing) lacking.add(field)
  }
  t.ok(total > 1000, `${total} objects are accepted`)
  t.same([...lacking], [])
}

t.test('kube-apiserver returns objects of the persisted types', { timeout }, async (t) => {
  if (!findKubeApiserver()) return skip(t, 'needs kube-apiserver')
  await using server = await startUpstreamServer(oldestVersion)
  await checkServer(t, server.send, [guaranteed, requiredFieldRule])
})

for (const [version, commit] of Object.entries(releases))
  t.test(`${version} stores objects of the persisted types`, { timeout }, async (t) => {
    const directory = t.testdir()
    const program = buildRelease(commit, directory)
    if (program === undefined) return skip(t, 'needs the git history')
    // The apiserver of 0.1.0 imports packages that later releases do not have.
    if (commit === release010) {
      rmSync(`${directory}/node_modules`, { recursive: true })
      execFileSync('npm', ['ci', '--omit=dev', '--ignore-scripts'], { cwd: directory })
    }
    const cluster = new E2eCluster('persisted-types', undefined)
    const user = new E2eUser(cluster)
    await cluster.purge()
    t.teardown(async () => {
      user.close()
      await cluster.purge()
    })
    const flags = [
      '--detach',
      '--name',
      cluster.name,
      '--runtime',
      'fake',
      '--members',
      '1',
      '--base-port',
      '28900',
    ]
    t.match(await cluster.run(process.execPath, [program, 'up', ...flags]), { code: 0 })
    const send: SendRequest = async (method, path, body) => {
      const response = await user.client.raw({ method, path, body })
      const text = await readText(response.body)
      return {
        status: response.status,
        body: response.status < 300 ? withSpecAndStatus(JSON.parse(text)) : text,
        warnings: [],
      }
    }
    await checkServer(t, send, [guaranteed])
  })
