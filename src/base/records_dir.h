/* The top-level directory with the records of all volumes (fuse/catalog/records.h). */
#ifndef RGKV_BASE_RECORDS_DIR_H
#define RGKV_BASE_RECORDS_DIR_H

#define RECORDS_DIR ".volumes"

#endif
