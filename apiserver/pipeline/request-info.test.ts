import t from 'tap'
import { bearerToken } from '../authn/authenticator.ts'
import { isLongRunning } from './long-running.ts'
import { negotiate } from './negotiation.ts'
import { parseRequestInfo } from './request-info.ts'

void t.test('request attributes are parsed from the method and path', (t) => {
  const rows: readonly (readonly [string, string, string])[] = [
    ['GET', '/api/v1/pods', 'list //v1/pods'],
    ['GET', '/api/v1/pods?watch=true', 'watch //v1/pods'],
    ['GET', '/api/v1/pods?watch', 'watch //v1/pods'],
    ['GET', '/api/v1/pods?watch=false', 'list //v1/pods'],
    ['GET', '/api/v1/namespaces/x/pods/a', 'get x//v1/pods/a'],
    ['GET', '/api/v1/namespaces/x/pods/a/log', 'get x//v1/pods/a/log'],
    ['POST', '/api/v1/namespaces/x/pods/a/exec', 'create x//v1/pods/a/exec'],
    ['GET', '/api/v1/namespaces/x', 'get x//v1/namespaces/x'],
    ['PUT', '/api/v1/namespaces/x/finalize', 'update x//v1/namespaces/x/finalize'],
    ['GET', '/api/v1/namespaces', 'list //v1/namespaces'],
    ['DELETE', '/apis/apps/v1/namespaces/x/deployments', 'deletecollection x/apps/v1/deployments'],
    ['PATCH', '/apis/apps/v1/namespaces/x/deployments/a/scale', 'patch x/apps/v1/deployments/a/scale'],
    ['GET', '/api/v1/nodes/n1/proxy/a/b', 'get //v1/nodes/n1/proxy'],
    ['GET', '/apis/apps/v1', 'get /apis/apps/v1'],
    ['GET', '/api/v1', 'get /api/v1'],
    ['GET', '/healthz', 'get /healthz'],
    ['GET', '/api/v1/pods?fieldSelector=metadata.name%3Da', 'list //v1/pods/a'],
  ]
  for (const [method, url, expected] of rows) {
    const info = parseRequestInfo(method, url)
    const tail = [info.resource, info.name, info.subresource].filter((part) => part !== '').join('/')
    const text = info.isResource
      ? `${info.verb} ${info.namespace}/${info.group}/${info.version}/${tail}`
      : `${info.verb} ${info.path}`
    t.equal(text, expected, `${method} ${url}`)
  }
  t.same(parseRequestInfo('GET', '/api/v1/nodes/n1/proxy/a/b').rest, ['a', 'b'])
  t.throws(() => parseRequestInfo('GET', '/api/v1/%zz/a'))
  t.end()
})

void t.test('the first supported representation is used', (t) => {
  const rows: readonly (readonly [string | undefined, string])[] = [
    [undefined, 'application/json none'],
    ['*/*', 'application/json none'],
    ['application/json;as=Table;v=v1;g=meta.k8s.io,application/json', 'application/json Table'],
    ['application/json;as=Table;v=v9;g=meta.k8s.io,application/json', 'application/json none'],
    ['application/vnd.kubernetes.protobuf, */*', 'application/vnd.kubernetes.protobuf none'],
    ['application/yaml;q=0.5, application/json;q=0.9', 'application/json none'],
  ]
  for (const [accept, expected] of rows) {
    const found = negotiate(accept, { transforms: true })
    t.equal(`${found.mediaType} ${found.as}`, expected, String(accept))
  }
  const table = 'application/json;as=Table;v=v1;g=meta.k8s.io'
  t.throws(() => negotiate(table, { transforms: false }), { code: 406 })
  t.throws(() => negotiate('text/html', { transforms: true }), { code: 406 })
  t.end()
})

void t.test('watches, streams and proxies are long-running', (t) => {
  for (const url of ['/api/v1/pods?watch=1', '/api/v1/namespaces/x/pods/a/log?follow=true'])
    t.ok(isLongRunning(parseRequestInfo('GET', url)), url)
  t.notOk(isLongRunning(parseRequestInfo('GET', '/api/v1/pods')))
  t.end()
})

void t.test('legacy watch paths are equivalent to ?watch=true', (t) => {
  const all = parseRequestInfo('GET', '/api/v1/watch/namespaces/x/pods?timeoutSeconds=1')
  t.match(all, { verb: 'watch', namespace: 'x', resource: 'pods', name: '' })
  t.equal(all.query.toString(), 'timeoutSeconds=1&watch=true')
  const one = parseRequestInfo('GET', '/apis/apps/v1/watch/namespaces/x/deployments/web')
  t.match(one, { verb: 'watch', group: 'apps', resource: 'deployments', name: 'web' })
  t.equal(one.query.get('fieldSelector'), 'metadata.name=web')
  t.end()
})

void t.test('a bearer token is one word after the scheme', (t) => {
  t.equal(bearerToken('Bearer abc'), 'abc')
  t.equal(bearerToken('bearer  abc '), 'abc')
  for (const header of [undefined, '', 'Basic abc', 'Bearer', 'Bearer a b'])
    t.equal(bearerToken(header), undefined)
  t.end()
})
