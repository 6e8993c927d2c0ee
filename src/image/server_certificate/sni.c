/*
 * Server Name Indication for PostgreSQL and PgBouncer, which both present one certificate to every client. With this library in
 * LD_PRELOAD, a client that asks for the name NAME gets the certificate in FOLDER/NAME.pem, if that file exists. Every other client
 * gets the server's configured certificate. See docs/adr/0089-server-certificate.md.
 *
 * The file has the private key, the certificate and its chain, in that order. It is read for each handshake, so that a renewal
 * needs no reload.
 */
#define _GNU_SOURCE
#include <ctype.h>
#include <dlfcn.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>

#define FOLDER "/etc/postgres-cluster/sni"
#define MAX_NAME_LENGTH 253

/* The client has not authenticated yet, and may have sent any name. */
static FILE *open_certificate(const char *name) {
  char path[sizeof FOLDER "/.pem" + MAX_NAME_LENGTH];
  if (name == NULL || strlen(name) > MAX_NAME_LENGTH || strchr(name, '/') != NULL) return NULL;
  snprintf(path, sizeof path, FOLDER "/%s.pem", name);
  for (char *each = path; *each; each++) *each = tolower((unsigned char)*each);
  return fopen(path, "re");
}

/* Returns 0 to fail the handshake. */
static int choose_certificate(SSL *ssl, void *unused) {
  FILE *file = open_certificate(SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name));
  if (file == NULL) return 1;

  EVP_PKEY *key = PEM_read_PrivateKey(file, NULL, NULL, "");
  X509 *certificate = PEM_read_X509(file, NULL, NULL, "");
  STACK_OF(X509) *chain = sk_X509_new_null();
  for (X509 *issuer; (issuer = PEM_read_X509(file, NULL, NULL, "")) != NULL;)
    if (sk_X509_push(chain, issuer) <= 0) X509_free(issuer);
  fclose(file);
  ERR_clear_error(); /* OpenSSL counts the end of the file as an error */

  SSL_certs_clear(ssl); /* or OpenSSL would keep the configured certificate, if its key is of another type */
  int is_set = key && certificate && chain && SSL_use_cert_and_key(ssl, certificate, key, chain, 1) == 1;
  sk_X509_pop_free(chain, X509_free);
  X509_free(certificate);
  EVP_PKEY_free(key);
  return is_set;
}

int SSL_accept(SSL *ssl) {
  int (*original)(SSL *) = dlsym(RTLD_NEXT, "SSL_accept");
  SSL_set_cert_cb(ssl, choose_certificate, NULL);
  return original(ssl);
}
