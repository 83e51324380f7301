/**
 * Uses every feature that the README advertises once, as a new user would: from the installed tarball, in a
 * path with a space, with a relative `--dir`, on two nodes with real containers. The steps build on each
 * other, so the first failure ends the run.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { installClinic } from '../../../lib/platform/node/profiling/clinic.ts'
import { nightly, skipFile } from '../../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from '../cluster.ts'
import { hasKubectl } from '../user.ts'
import { checkExec, checkPortForward, checkProbes, startRudePod } from './rude-programs.ts'
import { Terminal } from './terminal.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const terminal = new Terminal()
const run = (script: string) => terminal.run(script)
const skedia = (args: string) => run(`skedia ${args} --dir state`)
const status = async () => JSON.parse(await skedia('status -o json'))
const fetchWeb = 'kubectl exec deploy/webhook -- timeout 3 wget -qO- http://web'
const webPage = /^web version 1 on pod web-/

t.setTimeout(2 * testTimeoutMs)
t.teardown(() => terminal.close())

async function step(name: string, body: (t: Test) => Promise<unknown>, options = {}): Promise<void> {
  if (t.passing()) await t.test(name, { timeout: testTimeoutMs, ...options }, body)
}

async function eventually(t: Test, script: string, expected: RegExp): Promise<void> {
  t.match(await terminal.waitFor(script, expected), expected, script)
}

async function containerPids(): Promise<readonly number[]> {
  const all: { status: string; bundle: string; pid: number }[] =
    JSON.parse(await run('runc list -f json')) ?? []
  return all
    .filter((one) => one.status === 'running' && one.bundle.startsWith(terminal.directory))
    .map(({ pid }) => pid)
}

await step('the installed package starts a cluster', async (t) => {
  await Promise.all([
    terminal.install(process.env['SKEDIA_TEST_PACKAGE_MANAGER'] ?? 'npm'),
    installClinic('flame', (message) => t.comment(message)),
  ])
  await terminal.isolate()
  t.match(await run('skedia --version'), `node ${process.versions.node}`)
  await skedia('up --detach --nodes 2 --runtime runc --registry-ca-file ca.crt')
  t.match(await run('kubectl get nodes'), /n1 +Ready.*\nn2 +Ready/)
  await t.rejects(skedia('up'), { code: 73, stderr: /E_ALREADY_RUNNING/ })
})

await step('an image is pulled by name and a claim is provisioned', async (t) => {
  const manifest = readFileSync('test/e2e/acceptance/application.yaml', 'utf8')
  writeFileSync(
    `${terminal.directory}/app.yaml`,
    manifest.replace('CA_BUNDLE', btoa(terminal.read('ca.crt'))),
  )
  await run('kubectl create secret tls webhook --cert tls.crt --key tls.key; kubectl apply -f app.yaml')
  await eventually(t, 'kubectl get deployments', /web +1\/1.*\nwebhook +1\/1/)
  t.match(await run('kubectl get pvc data'), /Bound/)
})

await step('logs and exec work', async (t) => {
  await eventually(t, 'kubectl logs deploy/web', /listening on port 8080/)
  t.equal(await run('echo saved | kubectl exec -i deploy/web -- tee /data/file'), 'saved')
})

await step('probes, exec and port-forward cope with badly behaved programs', async (t) => {
  await startRudePod(terminal)
  for (const check of [checkPortForward, checkExec, checkProbes]) await check(t, terminal)
  await run('kubectl delete pod rude')
})

await step('a pod reaches a Service on another node by name', (t) => eventually(t, fetchWeb, webPage))

await step(
  'the DNS Service returns after it is deleted',
  async (t) => {
    await run('kubectl delete service kube-dns -n kube-system')
    await eventually(t, 'kubectl get service kube-dns -n kube-system -o name', /^service\/kube-dns$/)
    await eventually(t, fetchWeb, webPage)
  },
  nightly,
)

await step("a node's proxy answers on its loopback interface", async (t) => {
  const script = 'wget -qO- 127.0.0.1:10256/healthz && wget -qO- 127.0.0.1:10249/proxyMode'
  const flags = `--image=skedia.local/web:1 --restart=Never --overrides='{"spec":{"hostNetwork":true}}'`
  await run(`kubectl run local ${flags} --command -- sh -c '${script}'`)
  await eventually(
    t,
    'kubectl logs local',
    /"lastUpdated".*"nodeEligible":true.*(nftables|iptables|userspace)$/,
  )
  await run('kubectl delete pod local')
})

await step('the host reaches a LoadBalancer address', async (t) => {
  const query = 'kubectl get service web -o "jsonpath={.status.loadBalancer.ingress[0].ip}"'
  const address = await terminal.waitFor(query, /^[\d.]+$/)
  await eventually(t, `timeout 3 busybox wget -qO- http://${address}`, webPage)
})

await step('a NetworkPolicy blocks traffic to the pods that it selects', async (t) => {
  await run('kubectl label pod -l app=web isolated=true')
  await eventually(t, fetchWeb, /exit code 143|can't connect/)
  await run('kubectl label pod -l app=web isolated-')
  await eventually(t, fetchWeb, webPage)
})

await step('a webhook in a pod and an admission policy validate a custom resource', async (t) => {
  const create = (size: number): string => {
    const widget = { apiVersion: 'example.com/v1', kind: 'Widget', metadata: { name: `w${size}` }, size }
    return `echo '${JSON.stringify(widget)}' | kubectl create -f -`
  }
  t.match(await run(create(1)), /w1 created/)
  await t.rejects(run(create(10)), /denied the request: too large/)
  await t.rejects(run(create(0)), /too small/)
})

await step('quotas and Pod Security are enforced', async (t) => {
  await t.rejects(run('kubectl create secret generic second'), /exceeded quota/)
  await t.rejects(run('kubectl run root -n restricted --image skedia.local/web:1'), /violates PodSecurity/)
})

await step('kubectl top, skedia top and the dashboard show the cluster', async (t) => {
  await eventually(t, 'kubectl top pods', /webhook-\S+ +\d+m +[1-9]\d*Mi/)
  t.match(await skedia('top --once'), /m\d +leader/)
  t.match(await run(`busybox wget -qO- ${new URL(await skedia('dashboard')).origin}/`), /<html/)
})

await step('a pod scrapes each component as its annotations say, and only with the token', async (t) => {
  const { items } = JSON.parse(await run('kubectl get pods -n kube-system -o json'))
  const urls = new Map<string, string>()
  for (const { metadata, status } of items) {
    const hint = (name: string) => metadata.annotations[`prometheus.io/${name}`]
    const url = `http://${status.podIP}:${hint('port')}${hint('path')}?token=${hint('param_token')}`
    if (hint('scrape') === 'true') urls.set(metadata.labels.instance, url)
  }
  t.same([...urls.keys()].sort(), ['c1', 'c2', 'f1', 'm1', 'm2', 'm3', 'p1', 'p2', 's1', 's2'])
  const scrape = (url = '') => run(`kubectl exec deploy/webhook -- wget -qO- '${url}'`)
  t.match(await scrape(urls.get('m1')), /^etcd_server_has_leader(\{.*\})? 1$/m)
  t.match(await scrape(urls.get('p1')), /^kubeproxy_/m)
  const all = (await Promise.all(['m1', 'm2', 'm3', 'p1', 'p2'].map((name) => scrape(urls.get(name))))).join(
    '\n',
  )
  t.ok(/^grpc_server_handled_total\{grpc_code="OK",grpc_method="Txn".* [1-9]/m.test(all))
  t.ok(/^coredns_dns_responses_total\{.*rcode="NOERROR".* [1-9]/m.test(all))
  await t.rejects(scrape(`${urls.get('m1')}0`), /401 Unauthorized/)
  await t.rejects(scrape(urls.get('m1')?.replace('/m1', '/a1')), /404 Not Found/)
})

await step('an egress policy reaches the API if it allows port 6443', async (t) => {
  const allow = (port: number) => {
    const spec = {
      podSelector: { matchLabels: { run: 'caller' } },
      policyTypes: ['Egress'],
      egress: [{ ports: [{ port }] }],
    }
    const policy = {
      apiVersion: 'networking.k8s.io/v1',
      kind: 'NetworkPolicy',
      metadata: { name: 'caller' },
      spec,
    }
    return run(`echo '${JSON.stringify(policy)}' | kubectl apply -f -`)
  }
  const dial = `kubectl exec caller -- sh -c 'timeout 2 busybox nc $KUBERNETES_SERVICE_HOST 443 -e true && echo open || echo closed' 2>/dev/null`
  await run('kubectl run caller --image skedia.local/web:1')
  await allow(443)
  await eventually(t, dial, /^closed$/)
  await allow(6443)
  await eventually(t, dial, /^open$/)
  await run('kubectl delete pod,networkpolicy caller --now')
})

await step('killing the leader loses no write, and the cluster keeps working', async (t) => {
  const killed = JSON.parse(await skedia('kill leader --json'))
  t.match(killed, { lost: 0, duplicated: 0 })
  await run('kubectl scale deploy/web --replicas 2')
  await eventually(
    t,
    `kubectl exec deploy/webhook -- sh -c 'for i in $(seq 12); do timeout 3 wget -qO- web; done' | sort -u | wc -l`,
    /^2$/,
  )
  t.match(await status(), { quorum: true, toleratesLosing: 0 })
  await t.rejects(skedia('check'), { code: 2, stderr: `${killed.name} is down` })
  await skedia('start leader')
  await eventually(t, 'skedia status --dir state -o json', /"toleratesLosing": ?1/)
})

await step('the store is linearizable under a partition and a kill', async (t) => {
  t.match(
    await skedia('check --faults partition,kill --time 6s --clients 6 --report'),
    /partition m\d.*kill m\d.*✓/s,
  )
  t.same((await status()).impairments, [])
  t.match(await run('skedia replay runs/latest'), /leader in term/)
  await eventually(t, 'skedia status --dir state -o json', /"toleratesLosing": ?1/)
})

await step('a clinic flame graph of the leader names its functions', async (t) => {
  const report = readFileSync(await skedia('profile leader --tool flame --time 2s'), 'utf8')
  t.ok(report.includes('Clinic Flame'))
  t.ok(/\w \.\/raft\/[\w/-]+\.ts/.test(report))
})

await step('containers survive SIGKILL of every Skedia process', async (t) => {
  const before = await containerPids()
  t.equal(before.length, 3)
  const processes = ['supervisor', 'processes'].flatMap((name) =>
    JSON.parse(terminal.read(`state/run/${name}.json`)),
  )
  // A child may already have exited with its supervisor.
  await run(`kill -KILL ${processes.map(({ pid }) => pid).join(' ')} || true`)
  await skedia('up --detach')
  await eventually(t, fetchWeb, webPage)
  t.same(await containerPids(), before)
})

await step('objects and volume data survive a restart on other ports', async (t) => {
  const listUids = 'kubectl get pods,widgets -o "jsonpath={.items[*].metadata.uid}"'
  const before = await run(listUids)
  await skedia('down')
  await t.rejects(skedia('status'), { code: 69 })
  t.same(await containerPids(), [])
  await skedia('up --detach --base-port 20800')
  await eventually(t, 'kubectl exec deploy/web -- cat /data/file', /^saved$/)
  await eventually(t, fetchWeb, webPage)
  t.equal(await run(listUids), before)
})

await step('down --purge leaves nothing behind', async (t) => {
  const { id } = JSON.parse(terminal.read('state/cluster.json'))
  await skedia('down --purge')
  t.notOk(existsSync(`${terminal.directory}/state`))
  t.notMatch(await run('ip link; ip netns; nft list ruleset; iptables-save'), id)
  t.equal(await run(`ls -d /sys/fs/cgroup/skedia/${id} /sys/fs/cgroup/*/skedia/${id} || true`), '')
  t.notMatch(
    await run('cat /proc/self/mountinfo /proc/[0-9]*/cmdline || true'),
    `${terminal.directory.slice(-6)}/state`,
  )
})
