/** What must work on a user's machine, with sudo and without. */
import type { Test } from 'tap'
import { outsideServer, proxyPort, type UserMachine } from './user-machine.ts'

export const upFlags =
  '--detach --members 1 --apiservers 1 --nodes 2 --registry-ca-file registry-ca.pem --host-alias db.test=host.skedia.internal'

const manifests = `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: client}, spec: {nodeSelector: {kubernetes.io/hostname: n1},
 securityContext: {runAsUser: 1234}, volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
 containers: [{name: c, image: "registry.test:5000/app:1", volumeMounts: [{name: data, mountPath: /data}],
  resources: {limits: {cpu: 1, memory: 64Mi}}, lifecycle: {preStop: {exec: {command: [touch, /data/stopped]}}}}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: server, labels: {app: server}},
 spec: {nodeName: n2, containers: [{name: c, image: "proxied.test:5000/app:1"}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: server},
 spec: {type: LoadBalancer, selector: {app: server},
  ports: [{name: http, port: 80, targetPort: 8080, nodePort: 30080}, {name: high, port: 8000, targetPort: 8080},
   {name: taken, port: ${proxyPort}, targetPort: 8080, nodePort: 30128}]}}`

const localPod = `{apiVersion: v1, kind: Pod, metadata: {name: local}, spec: {nodeSelector: {kubernetes.io/hostname: n2},
 terminationGracePeriodSeconds: 1, volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
 containers: [{name: c, image: "localhost:5000/app:1", ports: [{containerPort: 8080, hostPort: 8001}],
  volumeMounts: [{name: data, mountPath: /data}]}]}}`

/** Leaves the pods `client` and `server` running. */
export async function checkWorkload(t: Test, { sh, until, proxied }: UserMachine): Promise<void> {
  await sh(`echo '${manifests}' | kubectl create --validate=false -f -`)
  await until('kubectl wait --for=condition=Ready pod/client pod/server --timeout=20s')
  t.same(new Set(proxied), new Set(['proxied.test:5000']), 'pulls use the stub resolver and the proxy')
  t.match(
    await until('kubectl exec client -- timeout 3 wget -qO- server'),
    /pod server/,
    'DNS and a Service across nodes',
  )
  const script = `ls /app; wget -qO- ${outsideServer}; nslookup -type=a registry.test.; mkdir /data/d; echo kept > /data/d/f`
  const output = await sh(`kubectl exec client -- timeout 20 sh -ec '${script}'`)
  t.match(output, /^new\nhello from outside\n/, 'whiteouts, file owners and outbound traffic')
  t.match(output, /192\.0\.2\.1/, 'an external name')
  t.match(await until('busybox wget -qO- 127.0.0.1:30080'), /pod server/, 'a NodePort on the loopback')
}

/** The boundary between the cluster and the user's machine. It follows `checkWorkload`. */
export async function checkHost(t: Test, { sh, until }: UserMachine): Promise<void> {
  await sh(`echo '---\n${localPod}' | kubectl create --validate=false -f -`)
  t.match(
    await sh('kubectl get configmap local-registry-hosting -n kube-public -o yaml'),
    'host: "localhost:5000"',
  )
  t.match(
    await until('busybox wget -qO- 127.0.0.1:8001'),
    /pod local/,
    'a pull from localhost, and a hostPort',
  )
  t.equal(await sh('kubectl exec local -- cat /data/d/f'), 'kept\n', 'a claim that two nodes share')
  t.match(await until('busybox wget -qO- 127.0.0.1:8000'), /pod server/, "a load balancer's port")
  const warning = await until('kubectl events --for service/server | grep "another program"')
  t.match(
    await sh(`busybox wget -qO- ${/NodePort, (\S+)/.exec(warning)?.[1]}`),
    /pod server/,
    'its alternative',
  )
  const listeners = await sh('ss -Hltn "( sport = 8000 or sport = 8001 or sport = 30080 )"')
  t.same(listeners.match(/\S+(?=:(8000|8001|30080))/g), ['127.0.0.1', '127.0.0.1', '127.0.0.1'])
  const script =
    'wget -qO- db.test:5000/v2/; echo; for port in 5000 6473; do nc -w 2 host.skedia.internal $port -e true; echo $?; done'
  t.match(
    await sh(`kubectl exec client -- sh -c '${script}'`),
    /schemaVersion.*\n0\n1\n$/,
    "the host's loopback",
  )
  await sh('kubectl delete pod local')
}
