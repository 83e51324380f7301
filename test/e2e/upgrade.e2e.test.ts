/**
 * Opens a cluster directory of release 0.1.0. It holds one object of every kind that 0.1.0 stored without
 * implementing, and some that are now invalid (`upgrade/objects.yaml`). The cluster must start, report what
 * now takes effect, and allow every object to be updated and deleted.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import t from 'tap'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

t.setTimeout(testTimeoutMs)

const cluster = new E2eCluster('upgrade', 28_700)
t.teardown(() => cluster.purge())

async function refusal(...args: readonly string[]): Promise<string> {
  const { code, stderr } = await cluster.run('kubectl', ['-n', 'asleep', ...args])
  return code === 0 ? '' : stderr
}

void t.test('the cluster starts and reports what now takes effect', async (t) => {
  await cluster.purge()
  mkdirSync(cluster.dir, { recursive: true })
  execFileSync('tar', ['-xzf', 'test/e2e/upgrade/cluster-0.1.0.tar.gz', '-C', cluster.dir])
  const { code, stdout, stderr } = await cluster.run(process.execPath, [
    ...['bin/skedia.js', 'up', '--detach', '--dir', cluster.dir],
  ])
  t.equal(code, 0, stderr)
  t.match(stdout, /1 validatingwebhookconfigurations \(dead\.example\.com\)/)
  t.match(stdout, /1 resourcequotas \(asleep\/full\)/)
})

void t.test(
  'webhooks, quotas, policies and Pod Security are enforced, claims bind, and CRDs are served',
  async (t) => {
    t.match(await refusal('create', 'configmap', 'x'), /failed calling webhook "dead\.example\.com"/)
    t.match(await refusal('create', 'secret', 'generic', 'x'), /exceeded quota: full/)
    t.match(await refusal('create', 'service', 'clusterip', 'x', '--tcp=80'), /no services here/)
    t.match(await refusal('run', 'x', '--image=x'), /violates PodSecurity "restricted:latest"/)
    const bound = [
      'wait',
      '--for=jsonpath={.status.phase}=Bound',
      'pvc/static',
      '-n',
      'invalid',
      '--timeout=30s',
    ]
    t.equal((await cluster.run('kubectl', bound)).code, 0)
    t.equal((await cluster.run('kubectl', ['get', 'widgets'])).code, 0)
  },
)

void t.test('objects that are invalid today can be changed and deleted', async (t) => {
  const objects = [
    'deploy/web',
    'ingress/host-ip',
    'svc/ranges',
    'pdb/too-much',
    'pod/six-nameservers',
    'limitrange/ratio',
  ]
  for (const args of [
    ['label', ...objects, 'a=b'],
    ['delete', ...objects, '--wait=false'],
  ]) {
    const { code, stderr } = await cluster.run('kubectl', ['-n', 'invalid', ...args])
    t.equal(code, 0, stderr)
  }
})
