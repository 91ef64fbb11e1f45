// Package guestadd has the steps that add guests from a vendor's files. The command line and the web page share them.
//
//	Import.Read    convert libvirt XML and definitions, and add the streams of an SCL file
//	ChooseServers  decide on which server the local disks of each guest are created
//	Adder.Add      upload the disk images, create the disks, and add all guests in one revision
//	AwaitProtection  wait until the new protections are able to trip
//
// The files that a definition names are read only through an input.Files.
package guestadd
