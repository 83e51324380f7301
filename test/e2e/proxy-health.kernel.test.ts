/** A proxy that cannot write its rules shows in `skedia status`. */
import { execSync } from 'node:child_process'
import { chmodSync, rmSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const cluster = new E2eCluster('proxy-health', 25_750)
const nft = execSync('command -v nft').toString().trim()
const dir = t.testdir({
  nft: `#!/bin/sh\n[ -e "$0.broken" ] || exec ${nft} "$@"\ncat >/dev/null; echo refused >&2; exit 1\n`,
  'policy.yaml': 'apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: deny}\nspec: {}',
})
chmodSync(`${dir}/nft`, 0o755)
process.env['PATH'] = `${dir}:${process.env['PATH']}`

t.setTimeout(testTimeoutMs)

void t.test('status names the rules that are out of date', { timeout: testTimeoutMs }, async (t) => {
  const repair = () => rmSync(`${dir}/nft.broken`, { force: true })
  t.teardown(() => {
    repair()
    return cluster.purge()
  })
  const problems = (count: number) =>
    cluster.waitFor(`${count} problems of p1`, 90_000, async () => {
      const found = (await cluster.status()).problems.filter(({ message }) => message.startsWith('p1 '))
      return found.length === count && found
    })
  await cluster.create('--minimal', '--runtime=runc')
  writeFileSync(`${dir}/nft.broken`, '')
  for (const args of [
    ['service', 'clusterip', 'web', '--tcp=80'],
    ['-f', `${dir}/policy.yaml`],
  ])
    t.match(await cluster.run('kubectl', ['create', ...args]), {
      code: 0,
    })
  t.match(await problems(2), [
    { code: 'process-stalled', message: /rules for Services .*refused/ },
    { code: 'policies-not-enforced', message: /refused/ },
  ])
  repair()
  await problems(0)
})
