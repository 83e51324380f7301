/** Machines that are created from one configuration file serve outside traffic while one of them is lost. */
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from './cluster.ts'
import { E2eLan, type E2eMachine } from './machines.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const lan = new E2eLan()
const limits = { timeout: 2 * testTimeoutMs }
t.setTimeout(2 * limits.timeout)
t.teardown(() => lan.close())

const first = await lan.addMachine()
const second = await lan.addMachine()
const third = await lan.addMachine()
const worker = await lan.addMachine()
const config = `${t.testdir({
  'keys.yaml': `{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [{resources: [secrets],
    providers: [{aesgcm: {keys: [{name: one, secret: ${btoa('k'.repeat(32))}}]}}]}]}`,
})}/skedia.yaml`
writeFileSync(
  config,
  `detach: true
publishAddress: 0.0.0.0
podCidr: 172.20.0.0/16
serviceCidr: 172.21.0.0/16
backupEvery: 24h
extraArgs: {apiserver: {encryption-provider-config: keys.yaml}}
nodes:
  - {name: alpha, address: ${first.address}}
  - {name: beta, address: ${second.address}}
  - {name: edge, address: ${worker.address}, labels: {tier: edge}}
`,
)

async function kubectl(machine: E2eMachine, line: string): Promise<string> {
  const { code, stdout, stderr } = await machine.run('kubectl', line.split(' '))
  if (code !== 0) throw new Error(`kubectl ${line}: ${stderr}`)
  return stdout
}

/** On a new connection, from the test's own address. */
async function get({ platform, address }: E2eMachine, port = 80): Promise<string> {
  const client = platform.network.httpClient({ connectTimeoutMs: 30_000 })
  const request = { url: `http://${address}:${port}/`, timeoutMs: 30_000 }
  return (await fetchText(platform, client, request).finally(() => client.close())).text
}

await t.test(
  'each machine takes its own node from the file, or inherits the settings',
  { ...limits },
  async (t) => {
    await first.mustSkedia('up', '--config', config)
    await second.mustSkedia('join', ...(await first.joinArguments('control-plane')), '--config', config)
    t.match(await third.skedia('join', ...(await first.joinArguments('control-plane')), '--config', config), {
      code: 64,
      stderr: /none has an address of this machine/,
    })
    await third.join(first, 'control-plane')
    await worker.mustSkedia('join', ...(await first.joinArguments('worker')), '--config', config)
    t.same(await third.user.readyNodes(), ['alpha', 'beta', 'edge', 'n3'])
    t.equal(await kubectl(third, 'get nodes -l tier=edge -o jsonpath={..podCIDR}'), '172.20.4.0/24')
    await kubectl(first, 'create secret generic one --from-literal=a=b')
    t.equal(await kubectl(third, 'get secret one -o jsonpath={.data.a}'), btoa('b'), 'the key was copied')
    t.match(
      await worker.run('grep', ['-rl', btoa('k'.repeat(32)), worker.dir]),
      { code: 1 },
      'but not to a worker',
    )
  },
)

await t.test('the other machines answer every request while one is lost', { ...limits }, async (t) => {
  await kubectl(third, 'create deployment web --image=skedia.local/web:1 --replicas=4')
  await kubectl(third, 'expose deployment web --type=LoadBalancer --port=80 --target-port=8080')
  await kubectl(third, 'rollout status deployment web')
  t.match(await kubectl(third, 'get pods -o wide'), ' alpha ')
  const [address, nodePort] = (
    await kubectl(third, 'get service web -o jsonpath={..ingress[0].ip},{..nodePort}')
  ).split(',')
  for (const machine of [first, second, third, worker]) {
    for (const port of [80, Number(nodePort)])
      t.match(await machine.waitFor('the port', 60_000, () => get(machine, port)), /^web version 1/)
    t.match(
      (await machine.run('busybox', ['wget', '-Y', 'off', '-qO-', `${address}`])).stdout,
      /^web version 1/,
    )
  }
  first.powerOff()
  const durationsMs: number[] = []
  for (let round = 0; round < 30; round += 1)
    for (const machine of [second, third, worker]) {
      const startMs = performance.now()
      await get(machine)
      durationsMs.push(performance.now() - startMs)
    }
  t.comment(
    `note: the slowest of ${durationsMs.length} requests took ${Math.round(Math.max(...durationsMs))} ms`,
  )
  await third.mustSkedia('machine', 'remove', 'alpha')
  await third.mustSkedia('node', 'remove', 'edge')
  t.same(await third.user.readyNodes(), ['beta', 'n3'])
})
