// Program s3 is an S3 server for tests that stores its objects in a directory. It is the Versity S3 Gateway without the
// parts that the tests do not need. The full gateway takes twice as long to build.
package main

import (
	"context"
	"flag"
	"log"

	"github.com/versity/versitygw/backend/meta"
	"github.com/versity/versitygw/backend/posix"
	"github.com/versity/versitygw/embedgw"
)

func main() {
	cfg := embedgw.Config{Quiet: true, MaxConnections: 1000, MaxRequests: 1000, MultipartMaxParts: 10_000}
	address := flag.String("listen", "", "address to listen on, as host:port")
	data := flag.String("data", "", "directory with one subdirectory per bucket")
	attributes := flag.String("attributes", "", "directory for the metadata of the objects")
	versions := flag.String("versions", "", "directory for old versions of the objects; allows buckets with versioning")
	flag.StringVar(&cfg.RootUserAccess, "access", "", "access key ID")
	flag.StringVar(&cfg.RootUserSecret, "secret", "", "secret access key")
	flag.StringVar(&cfg.CertFile, "cert", "", "certificate file; enables TLS")
	flag.StringVar(&cfg.KeyFile, "key", "", "key file of the certificate")
	flag.BoolVar(&cfg.Readonly, "readonly", false, "reject all changes")
	flag.Parse()
	cfg.Ports = []string{*address}
	if err := serve(*data, *attributes, *versions, &cfg); err != nil {
		log.Fatal(err)
	}
}

func serve(data, attributes, versions string, cfg *embedgw.Config) error {
	known, err := meta.NewSideCar(attributes)
	if err != nil {
		return err
	}
	options := posix.PosixOpts{SideCarDir: attributes, VersioningDir: versions, Concurrency: 100, CopyObjectThreshold: 5 << 30}
	options.SetNewDirPerm(0o755)
	options.SetNewFilePerm(0o644)
	files, err := posix.New(data, known, options)
	if err != nil {
		return err
	}
	return embedgw.RunVersityGW(context.Background(), files, cfg)
}
