/** Serves OCI layouts as a read-only registry, for the tests whose pull policy is Always. */
import { once } from 'node:events'
import { createReadStream, existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { trusted, valueAt } from '../../lib/api/meta/json.ts'
import { runAddress } from './isolation.ts'

interface Descriptor {
  readonly digest: string
  readonly annotations?: Readonly<Record<string, string>>
}

export const mirroredRegistry = 'registry.k8s.io'

/** Ignores paths that are not layout directories. */
export async function startLayoutRegistry(
  paths: readonly string[],
): Promise<{ readonly url: string } & Disposable> {
  const layouts = paths.filter((path) => existsSync(`${path}/index.json`))
  const manifests = layouts.flatMap(
    (path) =>
      trusted<{ manifests: Descriptor[] }>(JSON.parse(readFileSync(`${path}/index.json`, 'utf8'))).manifests,
  )
  const server = createServer(({ url = '' }, response) => {
    const [, repository, part, reference = ''] =
      /^\/v2\/(.+)\/(manifests|blobs)\/([\w.:-]+)(?:\?|$)/.exec(url) ?? []
    const name = `${mirroredRegistry}/${repository}:${reference}`
    const digest =
      manifests.find(({ annotations = {} }) => Object.values(annotations).includes(name))?.digest ?? reference
    const file = layouts.map((path) => `${path}/blobs/${digest.replace(':', '/')}`).find(existsSync)
    if (file === undefined || !digest.startsWith('sha256:')) {
      response.writeHead(404).end()
      return
    }
    if (part === 'manifests')
      response.setHeader(
        'content-type',
        String(valueAt(JSON.parse(readFileSync(file, 'utf8')), ['mediaType'])),
      )
    createReadStream(file).pipe(response)
  })
  await once(server.listen(0, runAddress), 'listening')
  return {
    url: `http://${runAddress}:${String(valueAt(server.address(), ['port']))}`,
    [Symbol.dispose]: () => {
      server.close()
    },
  }
}
