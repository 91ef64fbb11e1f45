// Package diskmark gives the image of each local disk an identity. It is the only package that creates, replaces or
// sets aside such an image.
//
//	PATH                     the image
//	PATH.bumpless-mark       its mark: site, guest, disk id, generation, and the state of the file
//	PATH.bumpless-undo       its previous blocks, while a replica is resynchronised
//	PATH.bumpless-new        a file under construction
//	PATH.bumpless-aside-TIME data that was given up, and that only a user deletes
//	STATE_DIR/marks/         an entry of each such file, and the marks of block devices
//
// A mark is open while Bumpless or a guest may write to the image, and sealed otherwise. A sealed mark has the
// image's size and modification time, so any later change is noticed.
//
// A power cut leaves the mark open, and the modification time then proves nothing. An open mark therefore has the
// image's inode, and the offset of a guard: a block that is allocated beyond the end of the file. Programs such as cp,
// scp and qemu-img truncate a file before they overwrite it, which frees the guard. A change to an open image is not
// noticed if the program does not truncate the file, as with `dd conv=notrunc`. On a file system without FIEMAP, such
// as ZFS, no change in place is noticed. Changes to a block device are never noticed.
package diskmark
