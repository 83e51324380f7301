/** What must work on a user's machine, with sudo and without. */
import type { Test } from 'tap'
import { outsideServer, type UserMachine } from './user-machine.ts'

export const upFlags = '--detach --members 1 --apiservers 1 --nodes 2 --registry-ca-file registry-ca.pem'

const manifests = `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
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
 spec: {type: NodePort, selector: {app: server}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}}`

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
