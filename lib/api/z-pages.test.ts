import t from 'tap'
import { resolveFeatures } from './features.ts'
import { createZPages } from './z-pages.ts'

function pagesOf(version: '1.35' | '1.36') {
  const args = ['scheduler', '--b=1=2', '--a', 'x', '--on']
  const source = { component: 'kube-scheduler', args, paths: ['/metrics'], clock: { wallMs: () => 0 } }
  return createZPages({ ...source, features: resolveFeatures({ version }) })
}

t.test('the pages are text, or JSON on request, from Kubernetes 1.36 on', async (t) => {
  const pages = pagesOf('1.36')
  t.match(pages('/statusz', '*/*')?.body, /^kube-scheduler statusz\n.*paths: \/flagz \/metrics\n$/s)
  t.same(JSON.parse(pages('/flagz', 'application/json;v=v1beta1;g=config.k8s.io;as=Flagz')?.body ?? ''), {
    kind: 'Flagz',
    apiVersion: 'config.k8s.io/v1beta1',
    metadata: { name: 'kube-scheduler' },
    flags: { a: 'x', b: '1=2', on: 'true' },
  })
  t.equal(pagesOf('1.35')('/flagz', undefined), undefined)
})
