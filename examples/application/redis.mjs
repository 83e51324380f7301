// Redis on port 7000, and a Sentinel beside it on 7001. The first primary is db-0.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { replicas } from './replicas.mjs'

const [first, ...others] = replicas

async function call(port, command, signal = AbortSignal.timeout(5000)) {
  return (await promisify(execFile)('redis-cli', ['-e', '-p', port, ...command.split(' ')], { signal })).stdout
}

export const name = 'redis'

// A Sentinel that started before the primary's Service works would begin with a failover.
export const script = ({ address }) => `
  echo 'sentinel monitor db ${first.address} 7000 2
    sentinel announce-ip ${address}
    sentinel down-after-milliseconds db 2000
    sentinel failover-timeout db 2000
    ${others.map((other) => `sentinel known-replica db ${other.address} 7000`).join('\n')}' > /sentinel.conf
  redis-server --port 7000 --protected-mode no --repl-diskless-sync-delay 0 --replica-announce-ip ${address} \
    ${address === first.address ? '' : `--replicaof ${first.address} 7000`} &
  until nc -w 1 ${first.address} 7000 -e true; do sleep .2; done
  exec redis-server /sentinel.conf --sentinel --port 7001`

/** Only a replica that takes itself for the primary accepts this. */
export const write = ({ nodePorts }, value, signal) => call(nodePorts[0], `SADD values ${value}`, signal)

/** Throws until all Sentinels name the same primary, and both other replicas follow it. */
export async function read() {
  const named = new Set()
  for (const { nodePorts } of replicas)
    named.add(/status=ok,address=(.*):7000,slaves=2,sentinels=3/.exec(await call(nodePorts[1], 'INFO sentinel'))?.[1])
  const port = replicas.find(({ address }) => named.size === 1 && named.has(address))?.nodePorts[0]
  if (!port) throw new Error('the Sentinels do not agree on a primary')
  const replication = await call(port, 'INFO replication')
  if (replication.match(/state=online,.*lag=[01]\b/g)?.length !== 2) throw new Error(replication)
  return (await call(port, 'SMEMBERS values')).split('\n')
}
