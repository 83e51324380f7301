/** Real containers for an ordinary user. cgroup delegation needs systemd, so only the VM test covers it. */
import t from 'tap'
import { enterUserMachine, proxyPort, userId } from './user-machine.ts'
import { checkHost, checkWorkload, upFlags } from './workload.ts'

const machine = await enterUserMachine(t)
const { home, layout, sh, until } = machine
const limits = { timeout: 300_000 }
t.setTimeout(limits.timeout)

await t.test('doctor starts a container, resolves a name and sends a packet', { ...limits }, async (t) => {
  t.match(await sh('skedia doctor'), /✓ container .*\n ✓ DNS .*\n ✓ pod network/)
  t.equal(await sh('ls .local/state/skedia'), '')
})

await t.test('up runs rootless containers and states what it cannot enforce', { ...limits }, async (t) => {
  const banner = await sh(`skedia up ${upFlags} --apiservers 2`)
  t.match(banner, /real containers \(rootless runc\)/)
  t.match(banner, /limits are not enforced/)
  t.match(await sh('skedia status'), /limits are not enforced/)
  t.match(await sh(`skedia image load ${layout}`), /loaded\.test\/app:1/)
  t.match(await sh(`tar -cC ${layout} . | skedia image load - ${layout}`), /app:1.*app:1/s)
  await checkWorkload(t, machine)
})

await t.test(
  "ports, a registry and a name connect the cluster with the user's machine",
  { ...limits },
  async (t) => {
    await checkHost(t, machine)
    const [, advice] =
      /run "(.*)"/.exec(await until('kubectl events --for service/server | grep privileged')) ?? []
    await sh(String(advice))
    t.match(
      await until('busybox wget -qO- 127.0.0.1'),
      /pod server/,
      'port 80, after the advice of the event',
    )
  },
)

await t.test('image rm and prune remove only what no pod uses', { ...limits }, async (t) => {
  await t.rejects(sh('skedia image rm loaded.test/app:1'), /the pod default\/\w+ uses it/)
  await t.rejects(
    sh('skedia image rm skedia.local/web:2 missing'),
    /cannot remove missing — there is no such/,
  )
  t.match(await sh('skedia image prune --all'), /nothing to remove/)
  t.equal(await sh('skedia image rm skedia.local/web:2'), ' ✓ removed skedia.local/web:2\n')
  t.notMatch(await sh('skedia image ls'), 'web:2')
})

await t.test('logs and port-forward reach a pod', { ...limits }, async (t) => {
  t.match(await sh('kubectl logs server'), /listening on port 8080/)
  const forward = 'kubectl port-forward server 8081:8080 > /dev/null & trap "kill $!" EXIT'
  t.match(
    await sh(`${forward}; until busybox wget -qO- 127.0.0.1:8081; do [ $SECONDS -lt 30 ]; sleep .1; done`),
    /pod server/,
  )
})

await t.test(
  "at the bridge's address, pods reach only the apiserver and the metrics relay",
  { ...limits },
  async (t) => {
    const targets = `"kubernetes 443" "10.64.0.1 6463" "10.64.0.1 ${proxyPort}"`
    const script = `for to in ${targets}; do nc -w 5 $to -e true; echo $?; done`
    t.equal(await sh(`kubectl exec client -- sh -c '${script}'`), '0\n0\n1\n')
  },
)

await t.test(
  'a pod reaches the second apiserver at its alias while the first is down',
  { ...limits },
  async (t) => {
    t.match(await sh('kubectl get endpoints kubernetes'), '10.64.0.1:6444,10.64.0.2:6444')
    await sh('skedia kill a1 --no-measure')
    const script = 'for to in 10.64.0.1 10.64.0.2; do nc -w 5 $to 6444 -e true 2> /dev/null; echo $?; done'
    t.equal(await until(`kubectl exec client -- sh -c '${script}'`), '1\n0\n')
    await sh('skedia start a1')
  },
)

await t.test('a privileged pod with a read-only hostPath and a hostPort starts', { ...limits }, async (t) => {
  await sh(`echo '---
{apiVersion: v1, kind: Pod, metadata: {name: agent}, spec: {shareProcessNamespace: true,
 volumes: [{name: home, hostPath: {path: "${home}"}}],
 containers: [{name: c, image: "loaded.test/app:1", securityContext: {privileged: true},
  ports: [{containerPort: 8080, hostPort: 81}], volumeMounts: [{name: home, mountPath: /home, readOnly: true}]}]}}' |
    kubectl create --validate=false -f -`)
  t.match(await until('kubectl exec agent -- ls /home'), /registry-ca\.pem/)
})

await t.test(
  'pods stop gracefully, and a claim keeps its data across a restart',
  { ...limits },
  async (t) => {
    await sh('skedia down; skedia up --detach')
    t.equal(await until('kubectl exec client -- cat /data/stopped /data/d/f'), 'kept\n')
  },
)

await t.test(
  "containers survive the supervisor's death, but not their node's loss of power",
  { ...limits },
  async (t) => {
    await until('kubectl exec server -- touch /mark')
    await sh(`kill -KILL ${JSON.parse(await sh('cat .local/state/skedia/*/run/supervisor.json')).pid}`)
    t.equal(await until('kubectl exec server -- ls /mark'), '/mark\n')
    await until('skedia status')
    await sh(`skedia kill n2 --power-off --no-measure; skedia start n2`)
    t.notMatch(await until('kubectl exec server -- ls /'), 'mark')
  },
)

await t.test('purge leaves no process and no file', { ...limits }, async (t) => {
  await sh('skedia down --purge')
  t.equal(await sh('ls .local/state/skedia'), '')
  const running = (await sh(`exec ps -o state=,comm= -u ${userId},501233`))
    .split('\n')
    .filter((line) => /^[^Z]/.test(line))
  t.same(running, ['R ps'])
})
