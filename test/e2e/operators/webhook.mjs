// An admission webhook that runs in a pod or on the host.
//
//     node webhook.mjs <directory with tls.crt and tls.key> <address> <port>
//
// /mutate labels an object with the webhook's location. /validate rejects objects named "forbidden".
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { json } from 'node:stream/consumers'

const [folder, address, port] = process.argv.slice(2)
const tls = { cert: readFileSync(`${folder}/tls.crt`), key: readFileSync(`${folder}/tls.key`) }
const patch = [{ op: 'add', path: '/metadata/labels', value: { 'seen-in': process.env.PLACE } }]

createServer(tls, async (incoming, outgoing) => {
  if (incoming.method === 'GET') return outgoing.end('ok')
  const { request, ...review } = await json(incoming)
  const verdict = incoming.url.startsWith('/mutate')
    ? { allowed: true, patchType: 'JSONPatch', patch: btoa(JSON.stringify(patch)) }
    : { allowed: request.name !== 'forbidden', status: { message: 'not by this name' } }
  outgoing.setHeader('content-type', 'application/json')
  return outgoing.end(JSON.stringify({ ...review, response: { uid: request.uid, ...verdict } }))
}).listen(Number(port), address)
