import t from 'tap'
import { matchingCredentials } from './credentials.ts'
import { parseReference } from './reference.ts'

const secret = (key: string, content: object) => ({ data: { [key]: btoa(JSON.stringify(content)) } })
const as = (username: string) => ({ username, password: 'x' })
const who = (image: string, ...secrets: ReturnType<typeof secret>[]) =>
  matchingCredentials(parseReference(image), secrets).map(({ username }) => username)

t.test('credentials are matched by registry, in both encodings and both Secret formats', async (t) => {
  const docker = { 'https://index.docker.io/v1/': { auth: btoa('me:secret:word') } }
  t.same(matchingCredentials(parseReference('nginx'), [secret('.dockerconfigjson', { auths: docker })]), [
    { username: 'me', password: 'secret:word' },
  ])
  t.same(who('nginx', secret('.dockercfg', docker)), ['me'])
  t.same(who('quay.io/a', secret('.dockerconfigjson', { auths: docker })), [])
})

t.test('wildcards, ports and paths are matched, and the longest key wins', async (t) => {
  const auths = {
    '*.corp': as('star'),
    'reg*.corp:5000': as('port'),
    'reg.corp': as('host'),
    'reg.corp/team': as('team'),
  }
  const login = secret('.dockerconfigjson', { auths })
  t.same(who('reg.corp/team/app', login), ['team', 'host', 'star'])
  t.same(who('reg.corp/other/app', login), ['host', 'star'])
  t.same(who('reg2.corp:5000/a', login), ['port'])
  t.same(who('a.reg.corp/a', login), [])
})

t.test('malformed entries are skipped', async (t) => {
  t.same(
    who('nginx', { data: { '.dockerconfigjson': '%%%' } }, secret('.dockercfg', { 'docker.io': {} })),
    [],
  )
})

t.test("a login is read as Kubernetes' kubelet reads it", async (t) => {
  const found = (content: object) => who('reg.corp/team/app', secret('.dockerconfigjson', content))
  t.same(found({ auths: { 'reg.corp': { ...as('plain'), auth: btoa('encoded:x') } } }), ['encoded'])
  t.same(found({ Auths: { 'reg.corp': { Username: 'upper', PASSWORD: 'x' } } }), ['upper'])
  t.same(found({ auths: { 'https://reg.corp/v2/team': as('in'), 'reg.corp/v1/other': as('out') } }), ['in'])
  t.same(found({ auths: { 'reg.corp': { auth: '%%%' }, '*.corp': as('intact') } }), ['intact'])
})
