// Three etcd members, with clients on port 7000 and peers on 7001.
import { replicas } from './replicas.mjs'

async function call({ nodePorts }, method, request, signal = AbortSignal.timeout(5000)) {
  const url = `http://127.0.0.1:${nodePorts[0]}/v3/kv/${method}`
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(request), signal })
  if (!response.ok) throw new Error(await response.text())
  return response.json()
}

export const name = 'etcd'

export const script = (replica) => `ETCD_UNSUPPORTED_ARCH=arm64 exec etcd --name ${replica.name} \
  --listen-client-urls http://0.0.0.0:7000 --advertise-client-urls http://${replica.address}:7000 \
  --listen-peer-urls http://0.0.0.0:7001 --initial-advertise-peer-urls http://${replica.address}:7001 \
  --initial-cluster ${replicas.map((each) => `${each.name}=http://${each.address}:7001`).join()}`

export const write = (replica, value, signal) => call(replica, 'put', { key: btoa(value) }, signal)

/** Throws until every member is part of a quorum. */
export async function read() {
  const everything = { key: btoa('\0'), range_end: btoa('\0') }
  const [{ kvs = [] }] = await Promise.all(replicas.map((replica) => call(replica, 'range', everything)))
  return kvs.map(({ key }) => atob(key))
}
