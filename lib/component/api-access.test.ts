import t from 'tap'
import { readApiAccess } from './api-access.ts'
import { createNodeFiles } from '../platform/node/files.ts'

const text = `\ufeff
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "https://127.0.0.1:1", certificate-authority: pki/ca.crt}}]
users: [{name: u, user: {<<: {token: abc}, exec: null}}]
---
`
const forms = {
  utf8: text,
  cr: text.replaceAll('\n', '\r'),
  utf16le: Buffer.from(text, 'utf16le'),
  utf16be: Buffer.from(text, 'utf16le').swap16(),
}

void t.test('reads a kubeconfig in any form that kubectl accepts', async (t) => {
  const dir = t.testdir({ ...forms, pki: { 'ca.crt': 'CA' } })
  for (const name of Object.keys(forms)) {
    const { context } = await readApiAccess(createNodeFiles(), { kubeconfig: `${dir}/${name}` })
    t.has(context, { token: 'abc', tls: { certificateAuthority: 'CA' } }, name)
  }
})
